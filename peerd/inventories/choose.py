"""Creates the readers of the inventories that `--inventories` lists."""

from dataclasses import dataclass
from pathlib import Path

from peerd.inventories.aws.reader import AwsReader
from peerd.inventories.readers import Reader, SourceReader
from peerd.inventories.settings import InventorySettings, Namespaces, place_of, read_inventories
from peerd.model.config import ServeConfig
from peerd.model.forms import ConfigError
from peerd.sources.choose import choose


@dataclass(frozen=True, slots=True)
class Inventory:
    """One inventory, and where it may write."""

    name: str
    namespaces: Namespaces
    reader: Reader


def choose_inventories(config: ServeConfig) -> tuple[Inventory, ...]:
    """Return the configured inventories. Raises ConfigError."""
    if not config.inventories:
        return ()
    return tuple(
        Inventory(name, settings.namespaces, _reader(place_of(name), settings))
        for name, settings in read_inventories(Path(config.inventories), config.system_namespace).items()
    )


def _reader(place: str, settings: InventorySettings) -> Reader:
    aws = settings.ec2 or settings.ecs
    if aws is None:
        if settings.source.partition(":")[0] == "kube":
            raise ConfigError(f"{place}: source", "kube", "is not an inventory", "link that cluster instead")
        return SourceReader(choose(settings.source, f"{place}: source"))
    try:
        from peerd.inventories.aws.api import Api  # noqa: PLC0415 (boto3 is optional, and large)
    except ModuleNotFoundError as error:
        fix = "install peerd with the extra aws, as in `pip install './peerd[aws]'`, or use peerd's image"
        raise ConfigError(place, "", f"needs the package {error.name}, which is missing", fix) from error
    return AwsReader(Api(aws).look, aws, settings.namespaces)
