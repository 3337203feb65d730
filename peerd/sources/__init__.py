"""Read the objects of the local cluster, from a directory of manifests or from the API server.

Both sources send the same records to a sink (`base.py`). An object becomes a record in these steps:

1. `directory.py` scans a directory; `files.py` lists and reads its files. For a cluster, `kubernetes.py`
   watches the API server instead, and its objects go directly to step 4.
2. `manifests.py` parses a file into single objects. `malformed.py` finds documents that may hide an object.
3. `validation.py` checks the fields of an object; `fields.py` has the fields that an API server knows.
4. `decode.py` turns the object into a record. If the object is a faulty policy, `faulty_policies.py` first
   makes it safe. `faulty_restrictions.py` does that for annotations such as `export-to`.
5. For objects from files, `defaults.py` fills in what an API server would have set.

`istiod.py` is not a source of objects: it watches the settings of an istiod in the same cluster.
"""
