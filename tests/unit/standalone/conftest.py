from tests.unit.derive.conftest import _free_old_worlds, _free_young_worlds  # noqa: F401
