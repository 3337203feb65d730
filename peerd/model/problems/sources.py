"""Problems with reading objects."""

from peerd.model.problems.base import Area, Error, Warn


class SourceProblem(Area):
    """Files and other sources."""

    guide = "reference/sources.md#objects-from-a-directory"

    WaitingForPolicies = Error[str, str](
        "{cause}; a policy may be missing, so peerd is not ready",
        "{fix}, or start without it: --wait-for-policies=off",
        means="peerd is not ready, because input that it cannot read may hold a policy",
        remedy="correct that input, or start without it: --wait-for-policies=off",
    )
    WrongType = Error[str, str](
        "{how_the_type_differs}",
        "{fix}",
        means="a field has a value of the wrong type",
        remedy="write the type that the message names; put text in quotes if it looks like a number or a"
        " boolean",
    )
    PodWithoutIp = Warn[()](
        "is not set, so the Pod receives no traffic",
        "set status.podIP and status.podIPs",
        subject="the Pod's address",
    )
    ServiceWithoutIp = Warn[()](
        "is not set, and without an API server the Service gets no address",
        'set spec.clusterIP to an address, or to "None" for a headless Service',
        subject="the cluster IP",
    )
    DirectoryUnreadable = Error[str](
        "cannot be listed: {error}; the last good objects stay",
        "bring the directory back",
        subject="the directory of manifests",
    )
    DirectoryEmpty = Warn[str](
        "{why_there_is_no_object}",
        "write manifests there, or name another directory",
        means="the directory has no manifest with an object that peerd reads",
    )
    PathUnreadable = Error[str](
        "cannot be read: {error}; the last good objects stay",
        "let peerd's user read it, or remove it from the directory",
        subject="a path in the directory of manifests",
    )
    ObjectInTwoFiles = Error[str](
        "is also in {file}, which is used because it is first by name",
        "remove one of the two",
        subject="the object",
    )
    FileUnreadable = Error[str](
        "{error}",
        "correct the file",
        means="a file of manifests cannot be read or parsed; its last good objects stay",
    )
    FeedFails = Error[str](
        "{error}",
        "check the inventory and the value of --source",
        means="the source of objects gives no usable answer; the last good objects stay",
    )
    WatchFails = Error[str](
        "{error}; known objects stay",
        "allow peerd's account to list and watch the resources in its ClusterRole, and check the API server",
        means="peerd cannot list or watch a kind of object; those that it knows stay",
    )
    SchemaViolated = Warn[str, str](
        "{what_an_api_server_would_refuse}",
        "{fix}",
        means="a field has a name or value that an API server would refuse",
        remedy="correct the field; `kubectl explain` shows its schema",
    )
    KindUnknown = Warn[str, str, str](
        "{api_version} {kind} is not a kind that peerd reads; it is left out",
        "{fix}",
        remedy="correct apiVersion or kind if one is misspelt; otherwise ignore this",
    )
    FileEmpty = Warn[()]("is empty", "write it again, or delete it", subject="the file of manifests")
    ObjectHidden = Warn[()](
        "is no longer found, but may be in a part that cannot be read; its last good state stays",
        "correct or remove the documents that are reported for this place",
        subject="the object",
    )
    ListIncomplete = Error[()](
        "says that the list is not complete",
        "give all objects in one list",
        subject="a field of a list of objects",
    )
    NotAnObject = Error[()]("is not an object", "start it with apiVersion and kind", subject="the document")
    ObjectsMerged = Error[()](
        "is written twice, so an object is lost",
        "write --- between two objects",
        subject="the field metadata",
    )
    KindMissing = Error[str](
        "is missing or not a string",
        "write {field} as kubectl shows it",
        subject="the field apiVersion or kind",
    )
    ItemsNotAList = Error[()]("is not a list", "write items as a list of objects", subject="the field items")
    NeitherObjectNorList = Error[str](
        "is {kind}, which is neither an object nor a list of objects",
        "if it is an error message, remove its cause; otherwise correct kind and items",
        subject="the document's kind",
    )
    PolicyKindUnknown = Error[str, str, str](
        "{api_version} {kind} is not a kind that peerd reads; it is left out",
        "{fix}",
        means="an object looks like a policy, but peerd does not know its kind, and leaves it out",
        remedy="correct its apiVersion and kind",
    )
    NameMissing = Error[str, str](
        "{error}",
        "{fix}",
        means="the object's name is missing, or is not a string",
        remedy="write metadata.name, in quotes if it looks like a number",
    )
    PolicyNameHasSlash = Error[()](
        "has a slash", "write the namespace in metadata.namespace", subject="the policy's name"
    )
    PolicyNamespaceUnclear = Error[()](
        "is misspelt, misplaced, empty or written twice",
        "write namespace once, under metadata, with lower-case letters, digits and hyphens",
        subject="the policy's namespace",
    )
    ObjectTwiceInFile = Error[()](
        "is in this file twice; the first one is used", "remove one of them", subject="the object"
    )


class InventoryProblem(Area):
    """Inventories."""

    guide = "optional/inventories.md#next-to-a-cluster"

    InventoryFails = Error[str, str, str](
        "{name} {error}; no entry is removed",
        "{fix}",
        means="an inventory cannot be read; its entries stay",
        remedy="check its address, credentials and permissions",
    )
    InventorySilent = Warn[str](
        "{name} has not answered yet", "wait", subject="the inventory", remedy="wait for its first answer"
    )
    MoreInventoryProblems = Warn[str, int](
        "{name} has {count:,} more problems", "correct the others", subject="the inventory"
    )
    EntryRefused = Error[str, str](
        "{why_the_entry_is_refused}",
        "{fix}",
        means="an inventory's entry has a namespace, name, host or address that it may not use",
        remedy="change that field of the entry, or add its namespace to those of the inventory",
    )
    TagInvalid = Error[str, str](
        "{what_is_wrong_with_the_tag}",
        "{fix}",
        means="a tag of an EC2 instance or ECS task cannot be used",
        remedy="correct the tag, as docs/optional/aws.md describes",
    )
    UnknownToAws = Warn[()](
        "is not known to AWS; its entry is removed if that lasts for five minutes",
        "if it exists, check the inventory's region and the account of its credentials",
        subject="the instance or task",
    )
    TaskNotDescribed = Warn[()](
        "is listed, but ECS cannot describe it yet", "wait; peerd asks again", subject="the task"
    )
    NamespaceLeftOut = Warn[()](
        "is left out, because an inventory adds no Namespace",
        "create it in the cluster",
        subject="the Namespace",
    )
    EntriesLeftOver = Warn[str, str, int](
        "{name} is not given namespace {namespace}, so its entries there ({count}) are not updated",
        "restore it, or run `kubectl delete serviceentries,workloadentries --namespace {namespace}"
        " --selector peerd.io/inventory={name}`",
    )
    EntryNotWritten = Error[str, Exception, str](
        "cannot be {changed}: {error}",
        "{fix}",
        means="peerd cannot write or delete an inventory's entry",
        remedy="check that the namespace exists, and that peerd may write this entry there",
    )
    KindLeftOut = Error[()](
        "is left out, because an inventory may add only ServiceEntries and WorkloadEntries",
        "create the object in the cluster",
        subject="the object",
    )
