"""What one look at AWS has found."""

from peerd.inventories.readers import Failure
from peerd.model.record import Record


class Member(Record, frozen=True):
    """An instance or a task. `name` is the name of its entry, and `title` its name in messages."""

    name: str
    title: str
    serves: bool
    tags: dict[str, str]
    address: str = ""
    zone: str = ""


class Found(Record, frozen=True):
    """`members` may include some that the inventory's tags do not choose.

    With a `failure`, they are only a part. `awaited` are the titles of tasks that AWS lists, but cannot
    describe yet.
    """

    members: tuple[Member, ...] = ()
    failure: Failure | None = None
    awaited: tuple[str, ...] = ()
