"""Maps each shell block of the documentation to the one test that runs it.

Each new block needs a test that runs its commands exactly as they are written.
"""

import re
import shlex
import subprocess
from pathlib import Path

import yaml

ROOT = Path(__file__).parents[3]
_GUIDES = ("start/*.md", "apps/*.md", "platform/*.md", "optional/*.md", "internals/by-hand.md")
PAGES = (
    "README.md",
    "CHANGELOG.md",
    *(str(page.relative_to(ROOT)) for each in _GUIDES for page in ROOT.glob(f"docs/{each}")),
)
_NO_COMMANDS = {"yaml", "text", "ini", "toml", "python", "json"}
BLOCK = re.compile(r"^```(\w*)\n(.*?)^```", re.MULTILINE | re.DOTALL)
_STANDALONE = (
    "Install the command", "Install the clusters", "Link them", "Test the links", "Run the application",
    "Call it", "Cut west off", "Bring it back", "Clean up",
)  # fmt: skip
TUTORIAL = "docs/start/tutorial.md"
_JOINING = (
    "Run the application", "Join the clusters", "Share the Service", "Cut west off", "Bring it back",
    "Prefer the local cluster", "Leave",
)  # fmt: skip
ON_KIND = {
    (TUTORIAL, heading)
    for heading in ("Build peerd", "Start the clusters", "Install Istio", "Delete the clusters")
}
"""No test runs these sections, and their page says so."""

RUN_BY = {
    **{(TUTORIAL, heading): "tests/real/test_tutorial.py" for heading in _JOINING},
    ("README.md", "Try it"): "tests/unit/test_documented_commands_are_run.py",
    ("README.md", "Install"): "tests/unit/test_documented_commands_are_run.py",
    **{
        ("docs/platform/standalone-tutorial.md", heading): "tests/real/test_from_nothing.py"
        for heading in _STANDALONE
    },
    **{
        ("docs/platform/service-mesh-controller.md", heading): "tests/real/test_service_mesh_controller.py"
        for heading in (
            "Install the clusters",
            "Make the gateways",
            "Write the links",
            "Or let peerd write them",
            "Check the mesh",
        )
    },
    ("docs/platform/standalone.md", "Take a cluster out"): "tests/real/test_service_mesh_controller.py",
    **{
        ("docs/platform/replace-a-cluster.md", heading): "tests/real/joined/test_replace_cluster.py"
        for heading in (
            "Join the new cluster drained",
            "Take over in steps",
            "Give the calls back",
            "Drain the old cluster",
            "Remove the old cluster",
        )
    },
    ("docs/start/add-to-istio.md", "Check first"): "tests/real/test_join.py",
    ("docs/start/add-to-istio.md", "Join the clusters"): "tests/real/test_join.py",
    ("docs/start/add-to-istio.md", "Share a Service"): "tests/real/test_join.py",
    ("docs/start/add-to-istio.md", "Remove peerd"): "tests/real/test_join.py",
    ("docs/start/add-to-istio.md", "Forget a lost cluster"): "tests/real/joined/test_lost_cluster.py",
    (
        "docs/start/join-two-teams.md",
        "Install and exchange",
    ): "tests/real/joined/test_without_shared_access.py",
    ("docs/start/join-two-teams.md", "Link"): "tests/real/joined/test_without_shared_access.py",
    **{
        ("docs/start/join-from-git.md", heading): "tests/real/joined/test_without_shared_access.py"
        for heading in ("Generate the files", "With a central Argo CD", "Remove peerd")
    },
    **{
        ("docs/start/join-with-helm.md", heading): "tests/real/joined/test_helm_alone.py"
        for heading in (
            "Give istiod its flags",
            "Install with Helm",
            "Add the links",
            "Install with kustomize",
            "Let peerd write the files",
            "Remove peerd",
        )
    },
    ("docs/start/replace-remote-secrets.md", "Move the first cluster"): "tests/real/test_join.py",
    ("docs/start/replace-remote-secrets.md", "Move the next cluster"): "tests/real/test_join.py",
    ("docs/start/replace-remote-secrets.md", "Go back"): "tests/real/test_join.py",
    ("docs/platform/install.md", "Install with helm alone"): "tests/e2e/test_installed.py",
    ("docs/platform/install.md", "Install"): "tests/e2e/test_installed.py",
    ("docs/platform/upgrade.md", "Upgrade and roll back"): "tests/e2e/test_installed.py",
    ("docs/platform/migration.md", "From standalone to addon"): "tests/real/test_change_mode.py",
    ("docs/platform/migration.md", "From addon to standalone"): "tests/real/test_change_mode.py",
    ("docs/platform/certificates.md", "Rotate certificates"): "tests/integration/test_root_rotation.py",
    ("docs/platform/upgrade.md", "Restore a cluster"): "tests/real/joined/test_restore.py",
    ("docs/platform/upgrade.md", "Uninstall"): "tests/e2e/test_installed.py",
    ("docs/platform/migration.md", "Uninstall istiod"): "tests/e2e/test_installed.py",
    ("docs/apps/share-a-service.md", "Make a service global"): "tests/e2e/test_guides_in_addon.py",
    ("docs/apps/share-a-service.md", "See the result"): "tests/e2e/test_guides_in_addon.py",
    ("docs/apps/databases.md", "Start a primary"): "tests/real/joined/test_applications.py",
    ("docs/apps/databases.md", "Share the primary"): "tests/real/joined/test_applications.py",
    ("docs/apps/databases.md", "Start a replica"): "tests/real/joined/test_applications.py",
    ("docs/apps/stateful-services.md", "The name of a cluster"): "tests/e2e/test_guides.py",
    ("docs/apps/steering.md", "Move a share of the calls"): "tests/e2e/test_guides_in_addon.py",
    ("docs/apps/steering.md", "Set an order of fail-over"): "tests/e2e/test_guides_in_addon.py",
    ("docs/apps/waypoints.md", "Accept a gap"): "tests/e2e/test_guides.py",
    ("docs/optional/local-hop.md", "Turn it on"): "tests/e2e/test_guides.py",
    ("docs/optional/restricted-exports.md", "Export to chosen clusters"): "tests/e2e/test_guides.py",
    ("docs/optional/restricted-exports.md", "One-way links"): "tests/e2e/test_guides.py",
    ("docs/optional/sidecars.md", "Ask for a bridge"): "tests/e2e/test_guides.py",
    ("docs/platform/certificates.md", "Make the certificates"): "tests/e2e/test_guides.py",
    ("docs/platform/drain.md", "Bring it back"): "tests/e2e/test_guides.py",
    ("docs/platform/drain.md", "Take it out"): "tests/e2e/test_guides.py",
    ("docs/platform/link.md", "Link a cluster that you have no access to"): "tests/e2e/test_guides.py",
    ("docs/platform/link.md", "Link two clusters"): "tests/e2e/test_guides.py",
    ("docs/platform/link.md", "Links in Helm, Argo CD or Flux"): "tests/e2e/test_guides.py",
    ("docs/platform/link.md", "Unlink clusters"): "tests/e2e/test_guides.py",
    ("docs/platform/monitor.md", "See who is up to date"): "tests/e2e/test_guides.py",
    ("docs/platform/monitor.md", "The dashboard"): "tests/e2e/test_guides.py",
    ("docs/platform/troubleshooting.md", "Check the clusters"): "tests/e2e/test_guides.py",
    (
        "docs/platform/certificates.md",
        "Replace the root of a joined mesh",
    ): "tests/real/joined/test_certificates.py",
    ("docs/platform/mirrors.md", "See that it is local"): "tests/integration/test_mirrors.py",
    ("docs/platform/mirrors.md", "Replace the token and the key"): "tests/integration/test_mirrors.py",
    (
        "docs/platform/istio-releases.md",
        "Restart istiod after a cluster is removed",
    ): "tests/real/joined/test_control_planes.py",
    ("docs/platform/istio-releases.md", "Delay istiod's readiness"): "tests/real/joined/game_day/stage.py",
    ("docs/platform/emergency-stop.md", "Stop"): "tests/real/joined/test_emergency_stop.py",
    ("docs/platform/emergency-stop.md", "Go back"): "tests/real/joined/test_emergency_stop.py",
    ("docs/platform/verify.md", "Check the files"): "tests/e2e/test_signed_release.py",
    ("docs/platform/gitops.md", "Generate the objects"): "tests/integration/test_gitops.py",
    ("docs/optional/trust-domains.md", "Add a trust domain later"): "tests/real/test_trust_domains.py",
    ("docs/optional/trust-domains.md", "A root for each cluster"): "tests/e2e/test_real_trust_domains.py",
    ("docs/apps/explain.md", "Follow a call"): "tests/integration/test_explain.py",
    ("docs/platform/link.md", "Test the links"): "tests/real/test_multicluster_test.py",
    ("docs/optional/machines.md", "Connect a machine"): "tests/real/joined/test_machines.py",
    ("docs/optional/machines.md", "Let a fleet register itself"): "tests/real/joined/test_machines.py",
    ("docs/optional/machines.md", "Where peerd serves the ztunnels"): "tests/e2e/test_machines_page.py",
    ("docs/optional/machines.md", "Tokens"): "tests/e2e/test_machines_page.py",
    ("docs/optional/machines.md", "List and remove machines"): "tests/e2e/test_machines_page.py",
    ("docs/internals/by-hand.md", "Two clusters by hand"): "tests/e2e/test_by_hand.py",
}


def with_commands():
    """Return page, heading and text of every block with shell commands."""
    for page in PAGES:
        for part in re.split(r"^(?=## )", (ROOT / page).read_text("utf-8"), flags=re.MULTILINE):
            heading = part.partition("\n")[0].lstrip("# ")
            for language, text in BLOCK.findall(part):
                if language not in _NO_COMMANDS:
                    yield page, heading, text


def commands(page, heading):
    return [text for where, title, text in with_commands() if (where, title) == (page, heading)]


def run_in_bash(text, directory, environment):
    """Run the lines in order, until one fails. The result's `stdout` has both outputs."""
    return subprocess.run(
        ["bash", "-euo", "pipefail", "-c", text],
        cwd=directory,
        env=environment,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )


def comparable(output):
    """Return the sorted lines. Hashes, ztunnel's version and the random parts of names are masked."""
    for pattern, text in (
        (r"\b(peerd|istio-eastwest|ztunnel)-[a-z0-9-]+", r"\1-…"),
        (r"\b[0-9a-f]{64}\b", "…"),
        (r" (demo|1\.32\.0) ", " … "),
    ):
        output = re.sub(pattern, text, output)
    return sorted(" ".join(line.split()) for line in output.splitlines())


def blocks(page):
    return BLOCK.findall((ROOT / page).read_text("utf-8"))


def cluster_role(name):
    """Return a ClusterRole of the manual."""
    trees = (yaml.safe_load(text) for _, text in blocks("docs/reference/commands.md"))
    return next(tree for tree in trees if tree.get("metadata") == {"name": name})


def http_failover(kind):
    """Return the text of the manual's object of this *kind* for fail-over on HTTP errors."""
    shown = blocks("docs/apps/http-failover.md")
    return next(text for _, text in shown if f"\nkind: {kind}\n" in text)


def rule_with(field, service, namespace):
    """Return the guides' DestinationRule for a Service, with the `trafficPolicy` that shows this *field*."""
    (tree,) = (yaml.safe_load(text) for _, text in blocks("docs/apps/http-failover.md") if field in text)
    rule = yaml.safe_load(
        http_failover("DestinationRule").replace("reviews", service).replace("shop", namespace)
    )
    rule["spec"]["trafficPolicy"] = tree.get("spec", tree)["trafficPolicy"]
    return rule


def anchors(path):
    text = BLOCK.sub("", path.read_text("utf-8"))
    headings = re.findall(r"^#+ (.+)$", text, re.MULTILINE)
    return {re.sub(r"[^\w -]", "", heading.lower()).replace(" ", "-") for heading in headings}


def command_lines(page):
    """Return the commands in the shell blocks of a page, in order. Each command is a list of words."""
    for language, text in blocks(page):
        if language not in {"", "bash", "sh"}:
            continue
        for line in re.split(r"\n| &&", text.replace("\\\n", " ")):
            if re.match(r"\s*(helm|kubectl|peerd|docker)(\s|$)", line):
                yield shlex.split(line.replace("$(peerd charts)", "manifests/charts"), comments=True)
