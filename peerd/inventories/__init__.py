"""Add the workloads of other inventories to the cluster's own objects (docs/optional/inventories.md).

1. `settings.py` reads the file that `--inventories` names.
2. A reader (`readers.py`, or `aws/`) says which entries an inventory has, and which it no longer has.
3. `guard.py` refuses an entry that is outside the inventory's namespaces, or that would capture something.
4. `keeper.py` writes the other entries into a store (`stores.py`), marked as `entries.py` says.

The entries come back through the source of objects, like any other object. So they outlive an inventory that
is down and a restart of peerd, and an istiod sees them too.
"""
