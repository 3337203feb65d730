"""The `peerd` command."""

import click
from click.shell_completion import get_completion_class

from peerd import __version__
from peerd.cli.lazy_group import LazyGroup
lazy from peerd.cli.repeats import settle_repeats  # `--help` needs only click
lazy from peerd.model.printable import printable

_HELPS = {
    "check": "Check clusters in detail, before or after `join`.",
    "join": "Add peerd to clusters that run Istio, and link them.",
    "status": "Say whether the mesh is well, and what to do if not.",
    "explain": "Follow one call, and say where it fails and how to fix that.",
    "leave": "Remove peerd, and restore what `join` found.",
    "dashboard": "Open the page that shows a cluster and its peers.",
    "demo": "Run two clusters on this machine, and see calls leave a dead one.",
    "multicluster": "Test, drain, link and unlink clusters that have peerd.",
    "proxy-status": "Show whether ztunnels, gateways and peers are up to date.",
    "install": "Install a whole mesh into a cluster without Istio.",
    "uninstall": "Remove what peerd wrote into a cluster. After `join`, use `leave`.",
    "certs": "Create, show, check and rotate the CAs of clusters.",
    "machine": "Connect machines outside Kubernetes to the mesh.",
    "charts": "Print the folder with peerd's Helm charts.",
    "completion": "Print a shell script that completes peerd's commands.",
    "serve": "Run the control plane of one cluster.",
    "gateway": "Give an east-west gateway's Envoy its certificate and files, and drain it.",
}
_SECTIONS = {"check": "Commands", "dashboard": "More commands", "serve": "Commands that run in a cluster"}
_MODULES = {"demo": "peerd.demo.command", "leave": "peerd.cli.join", "completion": "peerd.cli.main"}
_ALIASES = {"ps": "proxy-status"}
INTERRUPTED = "Interrupted. It is safe to run the command again."


class _Commands(LazyGroup):
    """Escapes control characters in click's errors, which quote the user's arguments, and answers Ctrl-C."""

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        return super().get_command(ctx, _ALIASES.get(cmd_name, cmd_name))

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name, command, arguments = super().resolve_command(ctx, args)
        if command is not None and not ctx.resilient_parsing:
            arguments = settle_repeats(ctx, command, arguments)
        return name, command, arguments

    def invoke(self, ctx: click.Context) -> object:
        try:
            return super().invoke(ctx)
        except click.ClickException as error:
            error.message = printable(error.message, keep="\n")  # type: ignore[misc] # final by its type only
            raise
        except (KeyboardInterrupt, click.Abort) as error:
            # A prompt turns both Ctrl-C and the end of its input into Abort.
            if isinstance(error, click.Abort) and not isinstance(error.__context__, KeyboardInterrupt):
                raise
            click.echo(f"\n{INTERRUPTED}", err=True)
            ctx.exit(1)


_IMAGE = f"registry.example.com/peerd:{__version__}"
_EXAMPLES = f"""\b
Join two clusters that run Istio ambient:
  peerd check --contexts east,west --precheck
  peerd join --contexts east,west --image {_IMAGE}
Label a Service in both, and its ordinary name reaches the Pods of both:
  kubectl --context west --namespace shop label service reviews istio.io/global=true
  kubectl --context east --namespace shop label service reviews istio.io/global=true
See whether the mesh is well, and where a call goes:
  peerd status --contexts east,west
  peerd explain reviews.shop:80 --from shop/client --contexts east,west
Remove peerd:
  peerd leave --contexts east,west
Or try it on this machine:
  peerd demo
"""


@click.command(
    cls=_Commands,
    helps=_HELPS,
    modules=_MODULES,
    sections=_SECTIONS,
    epilog=_EXAMPLES,
    context_settings={"help_option_names": ["-h", "--help"], "show_default": True},
)
@click.version_option(__version__, prog_name="peerd")
def main() -> None:
    """Join the Istio ambient meshes of several clusters, without shared credentials."""


if __name__ == "__main__":
    main()


@click.command(epilog="Example: peerd completion bash >> ~/.bashrc")
@click.argument("shell", type=click.Choice(["bash", "zsh", "fish"]))
def completion(shell: str) -> None:
    """Print the script that completes peerd's commands and options in SHELL."""
    kind = get_completion_class(shell)
    assert kind is not None  # noqa: S101 (click supports all three shells)
    script = kind(main, {}, "peerd", "_PEERD_COMPLETE").source()
    # These options make bash complete file names if click has no suggestion.
    click.echo(script.replace("complete -o nosort", "complete -o nosort -o bashdefault -o default"))
