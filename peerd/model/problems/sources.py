"""Problems with reading objects."""

from peerd.model.problems.base import Area, Error, Warn


class SourceProblem(Area):
    """Files and other sources."""

    guide = "reference/sources.md#objects-from-a-directory"

    WaitingForPolicies = Error[str, str](
        "{cause}; a policy may be missing, so peerd is not ready",
        "{fix}, or start without it: --wait-for-policies=off",
    )
    NotJson = Error[Exception]("is not JSON: {error}", "send valid JSON")
    WrongType = Error[str, str]("{how_the_type_differs}", "{fix}")
    PodWithoutIp = Warn[()](
        "is not set, so the Pod receives no traffic", "set status.podIP and status.podIPs"
    )
    ServiceWithoutIp = Warn[()](
        "is not set, and without an API server the Service gets no address",
        'set spec.clusterIP to an address, or to "None" for a headless Service',
    )
    DirectoryUnreadable = Error[str](
        "cannot be listed: {error}; the last good objects stay", "bring the directory back"
    )
    DirectoryEmpty = Warn[str]("{why_there_is_no_object}", "write manifests there, or name another directory")
    PathUnreadable = Error[str](
        "cannot be read: {error}; the last good objects stay",
        "let peerd's user read it, or remove it from the directory",
    )
    ObjectInTwoFiles = Error[str](
        "is also in {file}, which is used because it is first by name", "remove one of the two"
    )
    FileUnreadable = Error[str]("{error}", "correct the file")
    FeedFails = Error[str]("{error}", "check the inventory and the value of --source")
    WatchFails = Error[str](
        "{error}; known objects stay",
        "allow peerd's account to list and watch the resources in its ClusterRole, and check the API server",
    )
    SchemaViolated = Warn[str, str]("{what_an_api_server_would_refuse}", "{fix}")
    KindUnknown = Warn[str, str, str](
        "{api_version} {kind} is not a kind that peerd reads; it is left out", "{fix}"
    )
    FileEmpty = Warn[()]("is empty", "write it again, or delete it")
    ObjectHidden = Warn[()](
        "is no longer found, but may be in a part that cannot be read; its last good state stays",
        "correct or remove the documents that are reported for this place",
    )
    ListIncomplete = Error[()]("says that the list is not complete", "give all objects in one list")
    NotAnObject = Error[()]("is not an object", "start it with apiVersion and kind")
    ObjectsMerged = Error[()]("is written twice, so an object is lost", "write --- between two objects")
    KindMissing = Error[str]("is missing or not a string", "write {field} as kubectl shows it")
    ItemsNotAList = Error[()]("is not a list", "write items as a list of objects")
    NeitherObjectNorList = Error[str](
        "is {kind}, which is neither an object nor a list of objects",
        "if it is an error message, remove its cause; otherwise correct kind and items",
    )
    PolicyKindUnknown = Error[str, str, str](
        "{api_version} {kind} is not a kind that peerd reads; it is left out", "{fix}"
    )
    NameMissing = Error[str, str]("{error}", "{fix}")
    PolicyNameHasSlash = Error[()]("has a slash", "write the namespace in metadata.namespace")
    PolicyNamespaceUnclear = Error[()](
        "is misspelt, misplaced, empty or written twice",
        "write namespace once, under metadata, with lower-case letters, digits and hyphens",
    )
    ObjectTwiceInFile = Error[()]("is in this file twice; the first one is used", "remove one of them")


class InventoryProblem(Area):
    """Inventories."""

    guide = "optional/inventories.md#next-to-a-cluster"

    InventoryFails = Error[str, str, str]("{name} {error}; no entry is removed", "{fix}")
    InventorySilent = Warn[str]("{name} has not answered yet", "wait")
    MoreInventoryProblems = Warn[str, int]("{name} has {count:,} more problems", "correct the others")
    EntryRefused = Error[str, str]("{why_the_entry_is_refused}", "{fix}")
    TagInvalid = Error[str, str]("{what_is_wrong_with_the_tag}", "{fix}")
    UnknownToAws = Warn[()](
        "is not known to AWS; its entry is removed if that lasts for five minutes",
        "if it exists, check the inventory's region and the account of its credentials",
    )
    TaskNotDescribed = Warn[()]("is listed, but ECS cannot describe it yet", "wait; peerd asks again")
    NamespaceLeftOut = Warn[()](
        "is left out, because an inventory adds no Namespace", "create it in the cluster"
    )
    EntriesLeftOver = Warn[str, str, int](
        "{name} is not given namespace {namespace}, so its entries there ({count}) are not updated",
        "restore it, or run `kubectl delete serviceentries,workloadentries --namespace {namespace}"
        " --selector peerd.io/inventory={name}`",
    )
    EntryNotWritten = Error[str, Exception, str]("cannot be {changed}: {error}", "{fix}")
    KindLeftOut = Error[()](
        "is left out, because an inventory may add only ServiceEntries and WorkloadEntries",
        "create the object in the cluster",
    )
