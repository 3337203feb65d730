"""Commands of an administrator who has only some of the clusters."""


def run_seeing(team, roles, text):
    """Run commands with a kubeconfig that has only the contexts *roles*, and confirm their plan."""
    copies = (f"kubectl config view --minify --flatten --context {role} > {role}.config; " for role in roles)
    files = ":".join(f"$PWD/{role}.config" for role in roles)
    return team.run(f"umask 077; {''.join(copies)}export KUBECONFIG={files}; {{ {text} }} <<< y")
