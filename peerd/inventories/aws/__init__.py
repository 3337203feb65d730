"""EC2 instances and ECS tasks as WorkloadEntries (docs/optional/aws.md).

`api.py` asks AWS, and is the only module that needs boto3. `tags.py` turns one instance or task into an
entry. `reader.py` decides when an entry is gone.
"""
