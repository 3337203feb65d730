"""All limits of peerd. A limit is a bound on something that could otherwise grow.

`/metrics` lists all constants of this module, and docs/reference/limits.md those that an operator can meet.
Call `hit` where a limit refuses, cuts or delays something.
"""

from collections import Counter
from typing import NamedTuple

_KIB, _MIB = 1024, 1024 * 1024


class Limit(NamedTuple):
    """One limit."""

    name: str
    """The name in metrics and logs."""
    value: int
    unit: str
    effect: str
    """What happens when the limit is reached."""
    reason: str
    """Why the limit exists, or why it has this value."""
    envoy_metric: str = ""
    """For a limit that a gateway's Envoy enforces: the Envoy metric that shows when the limit is reached."""


# fmt: off

# -- derivation -------------------------------------------------------------------------------------------

MERGE_WINDOW_MS = Limit("merge_window", 10, "ms",
    "All changes that arrived during the window go to ztunnels in one message.",
    "Replacing a Pod then takes one message, not two. Later changes never extend the window.")
SLICE_MS = Limit("slice", 4, "ms",
    "Long work, such as derivation or encoding, pauses and goes on after other work.",
    "Streams and heartbeats must not wait for a large batch.")
NEW_SERVICES_S = Limit("new_services_seconds", 2, "s",
    "peerd derives all new Services that are waiting.",
    "After a batch with new Services, further new Services wait ten times as long as that batch took. So many"
    " share one batch. Other changes do not wait.")
GRADUAL_READERS = Limit("reweighted_services", 128, "services",
    "Further services get their new weight or gateway in the next batches. A service on this cluster's"
    " network counts once for each of its endpoints. Each local Pod with a new gateway also counts once.",
    "Other changes must not wait when a large peer becomes stale, is drained or changes its gateway.")
GRADUAL_CHANGES = Limit("unfinished_peer_changes", 8, "changes",
    "All services of the peer get their new weight or gateway in one batch.",
    "ztunnels keep each old gateway of a peer until all services of that peer use the new gateway.")
POD_SHAPES = Limit("pod_shapes", 65_536, "shapes",
    "The table of shared labels and ports is emptied and filled again.",
    "Pods with the same labels and ports share one copy of them.")
ENTRY_PORTS = Limit("entry_ports", 1_000_000, "ports",
    "Only the first endpoints of the ServiceEntry are served. A problem names the entry.",
    "For one ServiceEntry, the numbers of hosts, ports and endpoints are multiplied. At the limit, ztunnels"
    " receive 10 MB. Istio allows 2 GB.")
POD_NAMES = Limit("pod_names", 256, "Pods",
    "Further Pods of the headless Service get no name; a problem names the Service. A peer's service with"
    " more is refused.",
    "Each name needs a ServiceEntry in every cluster, and must fit into the summary of the service.")
COMPARED_SELECTORS = Limit("compared_selectors", 32, "selectors",
    "For this service, policies with such selectors are not compared between clusters; `check` says so.",
    "Counts the selectors of policies that need other labels than the Service's own, and the sets of label"
    " names in a namespace's selectors. Each adds about 50 bytes to the summary.")
COMPARED_LABELS = Limit("compared_labels", 16, "labels",
    "The same as for `compared_selectors`.",
    "Applies to one such selector.")
COMPARED_RULES = Limit("compared_rules", 256, "rules",
    "Other clusters then count only with exactly the same rules. In standalone, further ALLOW rules of"
    " policies with targetRefs admit nobody.",
    "Counts the DENY rules of one service's Pods, or all rules at its waypoint, once for each combination of"
    " their values. Each adds 8 bytes to the summary.")
LISTED_CLUSTERS = Limit("listed_clusters", 4_000, "clusters",
    "The annotation counts as a mistake, and no cluster gets the services. A problem names the object.",
    "Counts the entries of export-to or importers. Kubernetes allows 256 KiB of annotations.")
REMEMBERED_CALLERS = Limit("remembered_callers", 500, "clusters",
    "A further cluster may import, but the gateway refuses its calls until a link or `linked-from` names it.",
    "The callers that a cluster has admitted without a link, before its first one or by `linking-allow`.")
BRIDGE_COMPARISONS = Limit("bridge_comparisons", 50_000, "comparisons",
    "The bridge stays closed, as if it would let a caller past the policy.",
    "The callers of a bridge, times the callers that one AuthorizationPolicy names.")
ROUTE_PARENTS = Limit("route_parents", 64, "services",
    "Peers assume that the further ones have other policies, so their routes do not lead to this cluster.",
    "The services behind a waypoint whose routes lead to one global Service.")
REFUSED_WAYPOINTS = Limit("refused_waypoints", 1_000, "waypoints",
    "Further ones are refused but not announced, so no Envoy of their clusters calls the Service here.",
    "The waypoints of peers whose routes from other namespaces would pass a policy of one Service.")
ADMITTED_CLUSTERS = Limit("admitted_clusters", 64, "CAs",
    "Further clusters may still call. But peers assume that they may not, and so may report RelayClosed.",
    "The part of `export-to` or `importers` that peers are told for one Service.")
OUTLINE_RULES = Limit("outline_rules", 128, "matches",
    "Requests spread to another cluster only if its routes differ in nothing but their weights.",
    "Counts the matches in the routes of one global Service, and the conditions and backends of one match.")
ROLLOUT_WAYPOINTS = Limit("rollout_waypoints", 2_000, "pairs",
    "Further ones get no rollout window.",
    "Pairs of a peer and a Service or its route parent.")
BRIDGE_CALLERS = Limit("bridge_callers", 500, "entries",
    "The bridge of the Service stays closed. A problem names the Service.",
    "Counts the entries of the annotation peering.peerd.io/bridge. One entry can admit a whole namespace.")
KEY_PROBLEMS = Limit("key_problems", 32, "problems",
    "Further mistakes in the labels and annotations of that object are not reported.",
    "A restriction that cannot be read is always reported.")
MACHINE_NETWORKS = Limit("machine_networks", 16, "networks",
    "Machines in further networks cannot resolve global names.",
    "Each global name has an address for each network in which there are machines outside Kubernetes.")
GATEWAY_FIELDS = Limit("gateway_fields", 4_096, "gateways",
    "The least recently used waypoint or gateway leaves the cache, and is encoded again when needed.",
    "Thousands of workloads name the same few waypoints and gateways; each is encoded once.")
WORKLOAD_FIELDS = Limit("workload_fields", 4_096, "groups of fields",
    "The least recently used group leaves the cache, and is encoded again when needed.",
    "Workloads of a Deployment have most fields in common; each group of common fields is encoded once.")

# -- objects ----------------------------------------------------------------------------------------------

SOURCE_FILE_BYTES = Limit("source_file_bytes", 64 * _MIB, "bytes",
    "The file is refused before it is read. The last good objects of a manifest stay.",
    "Manifests, and the files of settings and values, are parsed in memory. Larger ones are a mistake.")
CARD_BYTES = Limit("card_bytes", _MIB, "bytes",
    "The command refuses the card.",
    "A card needs 1 KiB, and up to 2 KiB for each root.")
INVENTORY_ENTRIES = Limit("inventory_entries", 10_000, "objects",
    "The answer is refused; the inventory's entries stay as they are.",
    "Counts the objects of one inventory in `--inventories`. Each becomes an object in the API server.")
INVENTORY_PROBLEMS = Limit("inventory_problems", 100, "problems",
    "Further problems of the inventory are only counted.",
    "One wrong tag in a launch template is a problem of every instance.")
AWS_PAGES = Limit("aws_pages", 500, "pages",
    "The answer is refused; the inventory's entries stay as they are.",
    "A page has up to 1,000 instances or 100 tasks. The list of an ECS cluster also has the tasks that the"
    " inventory's tags do not choose.")
SOURCE_ALIASES = Limit("source_aliases", 10, "values per byte",
    "The file is refused; its last good objects stay.",
    "A few hundred bytes of YAML aliases can become billions of values. Normal files have less than one"
    " value per byte.")
ALIAS_VALUES = Limit("alias_values", 5_000_000, "values",
    "The file is refused; its last good objects stay.",
    "Counts what the aliases of one file add; 16 characters of text count as a value. The largest file"
    " without aliases has about as many values.")
DOCUMENT_DEPTH = Limit("document_depth", 100, "levels",
    "The file is refused; its last good objects stay. Of an API server's object, deeper levels are left out.",
    "Counts maps and lists inside each other, in YAML and JSON. Kubernetes objects have about 15.")
LIST_PAGE_OBJECTS = Limit("list_page_objects", 500, "objects",
    "The list continues with another page.",
    "Two pages are held in memory: 500 Pods are about 2 MB. kubectl uses the same size.")
API_LINE_BYTES = Limit("api_line_bytes", 16 * _MIB, "bytes",
    "The watch ends and starts again.",
    "Applies to one event of a watch. etcd stores objects up to 1.5 MiB, and JSON is at most a few times"
    " longer.")
API_ANSWER_BYTES = Limit("api_answer_bytes", 256 * _MIB, "bytes",
    "The request fails and is tried again.",
    "One response of the API server is held in memory. A page of a list is 100 times smaller than this"
    " limit.")

# -- objects that peerd writes ----------------------------------------------------------------------------

GENERATED_BYTES = Limit("generated_bytes", 1_000_000, "bytes",
    "The generated object stays as it is. A problem names it.",
    "etcd refuses objects above 1.5 MiB, including metadata. A ServiceEntry needs about 10,000 identities"
    " to reach the limit.")
PEER_OBJECTS = Limit("peer_objects", 65_000, "objects",
    "Further objects are not written. A problem on the peer's link says so.",
    "Counts the objects that one peer causes in this cluster. A service causes up to three, and a Pod on"
    " this cluster's network one. So 5,000 services and 50,000 Pods fit.")
RETURNING_NAMES = Limit("returning_names", 20, "Services/s",
    "Calls return to a peer at this rate. Calls that fail, or that need its Pods, do not wait.",
    "This and the next limit share one budget. Work for up to 5 s is done at once, and more waits 5 s.")
RENEWED_NAMES = Limit("renewed_names", 20, "names/s",
    "Envoys reconnect at this rate, and may keep dead connections until then.",
    "Each new connection costs two TLS handshakes. A gateway or Pod that stops does not wait.")
STATUS_REWRITES = Limit("status_rewrites", 20, "Services/s",
    "The statuses are rate-limited, for at most two minutes.",
    "A drain changes the status of every Service, and istiod, kube-proxy and DNS read each write.")
FAULT_REWRITES = Limit("fault_rewrites", 5, "Services/s",
    "The statuses are rate-limited. Those of Services whose calls fail end within 25 s.",
    "Applies above `prompt_statuses`, when a fault has lasted, or has been over, for two minutes.")
SLOW_PROBES_S = Limit("slow_probes_seconds", 60, "s",
    "Returns and reconnects go on, although their gateway still answers late.",
    "If they need more than 5 s of their budget, those for a slow gateway wait, to spare its CPU time.")
PROMPT_STATUSES = Limit("prompt_statuses", 100, "Services",
    "The status of a Service follows only a fault that lasts for two minutes. The link shows it at once.",
    "Counts our Services that a peer serves too. One short fault would rewrite each of them twice.")
FIRST_STATUS_S = Limit("first_status_seconds", 60, "s",
    "A new Service gets its first status after this time without a change of the status, and without another"
    " new Service in its namespace. In all, it waits at most three times as long.",
    "This time is 0.2 s for each Service that waits or has appeared in the last minute, and at least 1 s.")
KUBE_WRITES = Limit("kube_writes", 50, "writes/s",
    "Further writes wait.",
    "Protects the API server from objects that change all the time. A burst may have twice as many writes."
    " The entry of a stopped local Pod is deleted at once.")
OBJECT_WRITES = Limit("object_writes", 5, "writes",
    "The object is written once every 10 s.",
    "An object that changes fifty times in a row needs only a few writes. Removing an endpoint never waits.")
KUBE_WRITE_S = Limit("kube_write_seconds", 35, "s",
    "The write fails and is tried again.",
    "A webhook may take 30 s. A write ends earlier if this replica loses the Lease.")
STATUS_NAMES = Limit("status_names", 20, "names",
    "Further names are counted, but not listed.",
    "The status of a Service lists the clusters that export it.")
NETWORK_POLICY_DROPS = Limit("network_policy_drops", 32, "connections",
    "Further ones are reported once these are allowed.",
    "The status of a Service names the kinds of connections that NetworkPolicies drop, in each direction.")
STATUS_MESSAGE_CHARACTERS = Limit("status_message_characters", 1_024, "characters",
    "The message is cut.",
    "Applies to one condition or Event. An API server refuses an Event with a longer message.")
PROBLEM_CHARACTERS = Limit("problem_characters", 8_192, "characters",
    "The message is cut. `peerd check` lists all problems.",
    "Applies to the condition `Problem`, which holds all problems of one object.")
EVENTS = Limit("events", 5, "Events/s",
    "Further Events wait. Normal Events of Services are dropped.",
    "etcd keeps each Event for an hour. A burst may have ten times as many Events.")
EVENTS_PER_OBJECT = Limit("events_per_object", 10, "Events",
    "Further Events of the object are dropped, except for one per minute.",
    "An object that changes all the time must not hide the Events of other objects.")
EVENTS_WAITING = Limit("events_waiting", 1_000, "Events",
    "The oldest Event is dropped.",
    "Events wait in memory while the API server does not accept them.")
PROBES = Limit("probes", 10, "probes/s",
    "Further probes only begin a TLS handshake, and so do not check the identity.",
    "A whole handshake with a peer's gateway takes milliseconds of CPU time.")
COMPARED_PATHS = Limit("compared_paths", 200, "paths",
    "A replica judges further failing gateways and services by its own probes alone.",
    "In mode addon, replicas compare failed probes in annotations, which hold 256 KiB together.")
PROBED_ADDRESSES = Limit("probed_addresses", 80, "addresses/s",
    "Each address is probed less often, so calls leave a dead cluster later.",
    "Up to 80 addresses are probed every second, and 2,000 every 25 s.")
MEASURED_PATHS = Limit("measured_paths", 8, "addresses/s",
    "The loss of each address is measured less often, so calls leave a lossy one later.",
    "A measurement opens eight TCP connections. Addresses that lose packets have a second such budget.")
CONNECTION_RENEWALS = Limit("connection_renewals", 5, "reconnects",
    "The next reconnect waits for up to two minutes, and Envoys may keep dead connections until then.",
    "Counts over ten minutes: the silences of each peer, and the replicas of our gateway that turn unready.")
STORED_RENEWALS_BYTES = Limit("stored_renewals_bytes", 64 * _KIB, "bytes",
    "Envoys reconnect a second time, a minute later.",
    "Replicas list the reconnected names in an annotation. Each takes about 6 bytes there.")
PROBED_PEERS = Limit("probed_peers", 5, "peers/s",
    "Calls leave a cluster later if its gateway answers and its workloads do not.",
    "Up to 20 peers are asked every 4 s whether any workload answers.")
PROBED_SERVICES = Limit("probed_services", 10, "services/s",
    "Probes are rate-limited, so calls leave a single broken one later.",
    "Counts services that are suspect or broken, or whose cluster reports no failed tunnels.")
GATEWAY_PROBES = Limit("gateway_probes", 20, "tunnels/s",
    "The probes of that peer are rate-limited, so calls leave a single broken one later.",
    "Counts probes of single services, from all clusters together. A peer with n links gets 1/n of it from"
    " us, after a burst for each namespace. A slow gateway gets one in 4 s.")
PROBE_CONNECTIONS = Limit("probe_connections", 4, "connections/s",
    "Probes of single services wait, and a check ends after three attempts.",
    "Counts retries and new connections, after a burst of 500. Peers and services each have this budget.")
GATEWAY_COUNTERS_BYTES = Limit("gateway_counters_bytes", 8 * _MIB, "bytes",
    "The gateway counts as unreadable, so peers probe all our services, one after another.",
    "Counts one gateway Pod's list of failed tunnels. Each name that has ever failed takes about 120 bytes.")
PROBE_FRAMES = Limit("probe_frames", 100, "frames",
    "The probe fails, as if the gateway had ended the connection.",
    "A probe through a gateway needs about ten HTTP/2 frames.")

# -- certificates and tokens ------------------------------------------------------------------------------

CA_FILE_BYTES = Limit("ca_file_bytes", _MIB, "bytes",
    "The file is refused.",
    "A Kubernetes Secret cannot be larger, so every real certificate, key or token fits.")
CSR_BYTES = Limit("csr_bytes", 64 * _KIB, "bytes",
    "The certificate request is refused.",
    "The largest real request, with an RSA key of 8192 bits, has less than 4 KiB of PEM.")
CSR_RSA_BITS = Limit("csr_rsa_bits", 8_192, "bits",
    "The certificate request is refused.",
    "Larger RSA keys are not in use. The cost of a signature grows at least with the square of the key"
    " length.")
CERTIFICATES_NOTED = Limit("certificates_noted", 200_000, "certificates",
    "In a rotation, peerd lists only some of the programs that still use an old certificate.",
    "peerd keeps a record of about 200 bytes for each identity on each node.")
CSRS_WAITING = Limit("csrs_waiting", 4_096, "requests",
    "peerd refuses one request of the caller with the longest queue. The caller retries.",
    "Requests wait in memory for their signature. A ztunnel has at most 8 open requests.")
TOKEN_BYTES = Limit("token_bytes", 16 * _KIB, "bytes",
    "The token is refused.",
    "A token of a service account has about 1 KiB. A token above this limit indicates an attack.")
TOKEN_REVIEWS_KEPT = Limit("token_reviews_kept", 20_000, "tokens",
    "The oldest result is forgotten; its token is checked again at the next use.",
    "peerd caches the result of each token check under the token's digest. Each node has one ztunnel with"
    " one token.")
TOKEN_REVIEWS_AT_ONCE = Limit("token_reviews_at_once", 64, "reviews",
    "Further tokens wait for their review.",
    "Protects the API server when many ztunnels reconnect at the same time.")
TOKEN_REVIEWS_WAITING = Limit("token_reviews_waiting", 20_000, "tokens",
    "peerd refuses one token of the caller with the longest queue. The caller retries.",
    "Each waiting token keeps a call in memory. Each node has one ztunnel with one token. Tokens above 2 KiB"
    " have fewer places.")
MACHINE_TOKENS_WAITING = Limit("machine_tokens_waiting", 10_000, "tokens",
    "The machine with the most waiting requests is refused, and tries again.",
    "Machines renew their tokens every hour. peerd sends at most eight token requests to the API server at"
    " once.")

# -- peers ------------------------------------------------------------------------------------------------

PEERS_INBOUND = Limit("peers_inbound", 10_000, "streams",
    "A stream of the CA or certificate that has the most streams makes room. If no other one has more than"
    " the new peer's, that peer is refused and tries again.",
    "Serving one peer costs about 100 KiB, including the TLS state. Heartbeat streams have the same limit.")
PEER_REPLICAS = Limit("peer_replicas", 100, "streams",
    "The stream is refused.",
    "Counts the streams that one certificate opens in the name of one cluster. A replica needs one.")
PEER_DIALS = Limit("peer_dials", 100, "connections",
    "Further connections to peers wait.",
    "Two thousand TLS handshakes at the same time would all time out and start again.")
PEER_SYNCS = Limit("peer_syncs", 24, "messages",
    "Further large messages of peers wait; small ones do not.",
    "Two thousand first syncs at once would give derivation so much work that one batch takes many seconds.")
PEER_PROBES = Limit("peer_probes", 4, "peers",
    "Further requests for `/debug/probe` wait.",
    "Each probe dials up to 32 addresses of a peer at once, and takes 20 s if there is no answer.")
PEER_ADDRESSES = Limit("peer_addresses", 16, "addresses",
    "The other addresses of the Gateway are not tried.",
    "Counts the addresses of one Gateway after DNS resolution.")
PEER_REST_S = Limit("peer_rest", 600, "s",
    "The stream ends; the peer connects again.",
    "The time that a peer has to read or answer a message. A busy peer answers only when it has caught up."
    " Heartbeats find a dead one much sooner.")
PEER_METADATA_CHARACTERS = Limit("peer_metadata_characters", 253, "characters",
    "The stream is refused.",
    "Applies to each name at the start of a stream, such as cluster or segment. No DNS name is longer.")
PEER_VERSION_MAP_BYTES = Limit("peer_version_map_bytes", 3 * _MIB, "bytes",
    "The stream starts with a full sync instead of resuming.",
    "The versions of all imports must fit into one message of 4 MiB. With more versions, a full sync is"
    " cheaper.")
PEER_MESSAGE_BYTES = Limit("peer_message_bytes", 4 * _MIB, "bytes",
    "The stream ends.",
    "A message is held in memory before peerd can check it.")
PEER_UNREAD_BYTES = Limit("peer_unread_bytes", 8 * _MIB, "bytes",
    "The connection is closed.",
    "Replies to PING and SETTINGS frames have no flow control, so unread replies fill the memory"
    " (CVE-2019-9512).")
PEER_FRAME_BYTES = Limit("peer_frame_bytes", _MIB, "bytes",
    "The response continues in another message.",
    "A message to a peer must not fill the flow-control window for long.")
PEER_CHANGES = Limit("peer_changes", 2_000, "changes a second",
    "Further changes wait in the stream of that peer.",
    "Applies to each peer, after its first sync.")
PEER_ROUND_MS = Limit("peer_round", 25, "ms",
    "After peerd imports a change from one peer, changes from other peers wait for the next round.",
    "Importing the changes of several peers together saves processor time and messages to ztunnels.")
PEER_RESOURCES = Limit("peer_resources", 20_000, "resources",
    "Further resources are refused.",
    "Applies to each peer and type. The largest known cluster has a tenth as many resources.")
PEER_WORKLOADS = Limit("peer_workloads", 50_000, "resources",
    "Further workloads are refused.",
    "Applies to each peer on this cluster's network, and counts the Pods of its global services. Kubernetes"
    " supports 150,000 Pods.")
PEER_RESOURCE_BYTES = Limit("peer_resource_bytes", 64 * _KIB, "bytes",
    "The resource is refused.",
    "A summary with 500 identities has less than 32 KiB.")
PEER_BYTES = Limit("peer_bytes", 64 * _MIB, "bytes",
    "Further resources are refused.",
    "The total size of all resources of one peer.")
PEER_PARTS = Limit("peer_parts", 1_000_000, "parts",
    "Further services are refused.",
    "Measures how much peerd derives from a peer's services. Each locality of a service counts as 10 parts,"
    " plus one part for each combination of port and host name. The name of a Pod counts like a locality.")
PEER_CAPACITY = Limit("peer_capacity", 1_000_000, "endpoints",
    "The resource is refused.",
    "Per service, network and locality. No cluster has more endpoints, and a false number would attract all"
    " traffic.")
STEERED_CLUSTERS = Limit("steered_clusters", 64, "clusters",
    "The annotation is ignored.",
    "Counts the clusters that one annotation `failover` or `weights` names. Every peer receives the list.")
PEER_ALIASES = Limit("peer_aliases", 64, "names",
    "The service is refused.",
    "Aliases of one service. The templates of a Segment make only a few aliases.")
PEER_NAME_CHARACTERS = Limit("peer_name_characters", 317, "characters",
    "The service is refused.",
    "In NAMESPACE/NAME, the namespace has up to 63 characters and the name up to 253.")
PEER_UID_CHARACTERS = Limit("peer_uid_characters", 768, "characters",
    "The workload is refused.",
    "The sum of the maximum lengths of a workload's cluster, kind, namespace, name and host.")
PEER_REFUSALS = Limit("peer_refusals", 1_000, "resources",
    "Further refused resources are only counted.",
    "For each peer, `/debug/peers` shows which resources were refused, and why.")
PEER_REFUSED_BYTES = Limit("peer_refused_bytes", 16 * _MIB, "bytes",
    "The stream ends.",
    "The digest of a sync needs the names and versions of refused resources. For each type, 50,000 refused"
    " resources fit.")
PEER_REASON_CHARACTERS = Limit("peer_reason_characters", 4_096, "characters",
    "The text is cut.",
    "Applies to a NACK to a peer, and to each stored reason. The length is enough to find the mistake.")
SNAPSHOT_BYTES = Limit("snapshot_bytes", 1_000 * _KIB, "bytes",
    "The imports of the largest peers do not outlive the Pod. The status of their links names the fix.",
    "The compressed imports of all peers are in one ConfigMap, and an API server allows 1 MiB.")
SNAPSHOT_FILE_BYTES = Limit("snapshot_file_bytes", 64 * _MIB, "bytes",
    "The imports of the largest peers do not outlive the Pod. The status of their links says so.",
    "Applies to the compressed imports of all peers in `--snapshot-dir`. Each write replaces the whole file.")
SNAPSHOT_PAUSE_S = Limit("snapshot_pause", 30, "s",
    "After four quick writes, further changes of imports are saved together, once in this time.",
    "Peers may change all the time, and each write replaces the whole snapshot.")
MEMBERS = Limit("members", 1_000, "clusters",
    "Further clusters are not linked automatically.",
    "Applies to automatic links, and to the clusters that one peer announces. A link costs about 100 KiB"
    " and a connection.")
MEMBER_TELLERS = Limit("member_tellers", 64, "peers",
    "peerd does not ask further peers which clusters they know.",
    "All members of a mesh know the same clusters. peerd asks 16 peers, or about 32 in a mesh of 1,000"
    " clusters.")
MEMBER_BYTES = Limit("member_bytes", 4 * _KIB, "bytes",
    "The description is ignored.",
    "The description of one cluster has its identity and up to eight addresses.")
VIEW_NEIGHBOURS = Limit("view_neighbours", 200, "clusters",
    "Neighbours with problems are listed first. The rest are only counted.",
    "A cluster shows its links to the operators of other clusters. A list of 200 links takes about 10 KB.")
VIEW_CHARACTERS = Limit("view_characters", 200, "characters",
    "The text is cut.",
    "Applies to the reason that another cluster gives for a broken link.")
SHARED_FLOWS = Limit("shared_flows", 100, "flows",
    "Failing flows are shared first, then the largest. The rest are only counted.",
    "A cluster that shares its view also shares its traffic totals. 100 flows take about 3 KB.")
SHARED_TRAFFIC_BYTES = Limit("shared_traffic_bytes", 32 * _KIB, "bytes",
    "The dashboard shows that the traffic of that cluster is unknown.",
    "Applies to the traffic totals of one peer. 100 flows with the longest cluster ids fit.")
SHARED_TRAFFIC_PAUSE_S = Limit("shared_traffic_pause", 120, "s",
    "A peer gets new traffic totals only this often.",
    "The pause is a second for every ten connected replicas of peers, so it matters only above 300.")
SUCCESSION_TERMS = Limit("succession_terms", 32, "certificates",
    "The second oldest CA is forgotten. A link that last saw that CA must be pinned again.",
    "Counts the CAs in the proof with which a cluster moves its peers' pins.")
SUCCESSION_BYTES = Limit("succession_bytes", 256 * _KIB, "bytes",
    "The proof is refused.",
    "Each CA takes 1 to 4 KiB in that proof.")
TOLD_ROOTS = Limit("told_roots", 100, "certificates",
    "Further roots are not announced, so peers report them as missing.",
    "Counts the roots that a cluster trusts, in all trust domains. Each takes about 200 bytes.")
TRUSTED_DOMAINS = Limit("trusted_domains", 100, "entries",
    "Newer entries have no effect. A problem of their ConfigMap says so.",
    "An entry is a trust domain under one root. Each adds about 60 bytes to the certificates of ztunnels.")
DESCRIBED_ROOTS = Limit("described_roots", 10, "certificates",
    "The dashboard and `peerd check` show the progress of only the most common roots.",
    "Each root is compared with every cluster. A rotation has two roots for each trust domain.")
PLACES = Limit("places", 64, "places",
    "The endpoints are counted per zone. If there are still too many places, they are counted per region.",
    "A place is a combination of network and locality. The limit applies to each service of a peer.")
PORT_SETS = Limit("port_sets", 16, "sets",
    "All ready Pods of the peer's service count for all its ports.",
    "A set has the Pods of a service that have the same ports. Each costs callers an endpoint.")
SELECTED_ACCOUNTS = Limit("selected_accounts", 256, "service accounts",
    "Callers do not reach the service in that peer. Its status says so.",
    "In mode addon, each account that serves a service in a peer is a Pod in istiod's memory.")
MIRROR_WEIGHT = Limit("mirror_weight", 5_000, "Pods",
    "All peers of the Service count as fewer Pods, in the same proportion. Our own Pods get more calls.",
    "In mode addon, each unit of a peer's weight takes some of istiod's memory.")
LOCAL_WEIGHT_ENTRIES = Limit("local_weight_entries", 4_000, "entries",
    "The largest Services of the namespaces that need most are rounded, and report `WeightsAreRounded`.",
    "In mode addon, exact weights can need two WorkloadEntries for each local Pod. istiod computes each"
    " for every peer, so above ten peers the limit falls in proportion. As many unused ones may stay.")
MIRROR_PODS = Limit("mirror_pods", 50_000, "Pods",
    "The peer's largest services count as fewer Pods, and get fewer calls. A problem names the link.",
    "A peer only states how many Pods it has. That must not fill istiod's memory.")
MIRROR_BYTES = Limit("mirror_bytes", 128 * _MIB, "bytes",
    "The same as for `mirror_pods`.",
    "Counts the Pods and EndpointSlices of one mirror. With long names or many ports, fewer Pods fit."
    " Pods on our network that get no calls may take as much room again.")
SPREAD_ENDPOINTS = Limit("spread_endpoints", 70, "endpoints",
    "One Envoy worker reaches only so many Pods of a peer. The Service reports `RequestsDoNotSpread`.",
    "In mode addon, Envoys get a peer's gateway once for each Pod, and up to ten times more.")
SPREAD_ENDPOINTS_TOTAL = Limit("spread_endpoints_total", 50_000, "endpoints",
    "Services get fewer, and report `RequestsDoNotSpread`. Those with the most Pods keep the most.",
    "Each takes memory in every ingress gateway. It counts all ports and peers, as if all had failed over.")
SPREAD_PEERS = Limit("spread_peers", 16, "links",
    "A peer's endpoints grow in larger steps, so a new Pod may get requests only over new connections.",
    "Each size needs a Gateway in each mirror, and istiod sorts them all whenever it reads one.")
SUBSET_LABELS = Limit("subset_labels", 5, "label keys",
    "Subsets by further keys get no Pods of this cluster in other clusters. The Service reports that.",
    "It counts for each Service, and includes `version`. The gateway indexes each combination of the keys.")
SUBSET_GROUPS = Limit("subset_groups", 16, "groups",
    "The smallest groups of a Service's Pods are in no subset of other clusters. The Service reports that.",
    "A group has the Pods with equal values for the shared label keys. Each costs callers an address.")
SUBSET_ADDRESSES = Limit("subset_addresses", 64, "addresses",
    "Further groups of peers' Pods are in no subset. The Service reports that.",
    "A Service takes one for each group of each peer, until an hour after its end. A peer may have half.")
SUBSET_ADDRESS_BYTES = Limit("subset_address_bytes", 175_000, "bytes",
    "Further Services take the gateway's next address for subsets.",
    "An address lists its groups in an annotation of at most 256 KiB. No metric counts this limit.")
SUBSET_ADDRESS_SHARE = Limit("subset_address_share", 12, "percent",
    "Further groups of peers' Pods in that namespace are in no subset. The Service reports that.",
    "What one namespace may hold of the bytes that the addresses have left: at first about 12,000 groups.")
SUBSET_LABEL_BYTES = Limit("subset_label_bytes", 8_000_000, "bytes",
    "The namespace's largest Services announce only the label `version` to peers, and report that.",
    "It counts for each namespace. The gateway gets each combination of a Pod's labels, for each port.")
SUBSET_REFUSALS = Limit("subset_refusals", 200, "service accounts",
    "The gateway's addresses for subsets admit only that namespace's known waypoints and ingress gateways.",
    "The accounts of one namespace whose egress NetworkPolicies forbid a peer.")
TOLD_GATEWAYS = Limit("told_gateways", 8, "addresses",
    "Only some addresses of the gateway are used.",
    "A peer with a NodePort gateway announces its nodes. Each service gets one endpoint for each address.")
TOLD_NODES = Limit("told_nodes", 64, "addresses",
    "Only some nodes are announced to peers.",
    "Counts the nodes of this cluster, if its gateway has a NodePort. Each peer uses only a few nodes.")

# -- the ports for ztunnels, peers and gateways: each port has these limits for itself ----------------------

WAITING_CONNECTIONS = Limit("waiting_connections", 8_000, "connections",
    "The oldest connection of the address with the most connections is closed. Silent connections are counted"
    " apart from those that wait for their handshake.",
    "Counts connections before their TLS handshake; each holds about 3 KiB. At most a quarter of the"
    " process's open files are used.")
HELLO_BYTES = Limit("hello_bytes", 8 * _KIB, "bytes",
    "The connection is closed.",
    "A client's first TLS message waits in memory. With post-quantum keys it has 2 KiB.")
HANDSHAKE_RATE = Limit("handshake_rate", 500, "handshakes/s",
    "Further handshakes wait for up to 8 s. Addresses take turns.",
    "Anyone can make peerd sign a handshake. A burst may have 2,000 handshakes.")
PEER_HANDSHAKES = Limit("peer_handshakes", 2_000, "connections",
    "The oldest connection of the address with the most connections is closed.",
    "Counts connections from the start of their TLS handshake until a caller with permissions uses them. Each"
    " holds 60 KiB. Under a flood at `handshake_rate`, a caller has 4 s to authenticate.")
UNTRUSTED_S = Limit("untrusted_seconds", 20, "s",
    "The connection is closed. After half of the time it takes no new calls.",
    "Applies to a connection that no caller with permissions has used. A workload that asks for its own"
    " certificate connects again for the next one.")
SMALL_REQUEST_BYTES = Limit("small_request_bytes", 128 * _KIB, "bytes",
    "The stream ends as soon as the request says its length.",
    "Applies to certificate requests, debug requests and heartbeats, and to all requests of accounts without"
    " permissions.")
CALL_BYTES = Limit("call_bytes", 96 * _MIB, "bytes",
    "The largest connection of the caller or address that holds the most is closed.",
    "Counts the headers and requests of all unfinished calls, except for the subscriptions of callers with"
    " permissions. A certificate request counts about 10 KiB.")
CALLER_CALL_BYTES = Limit("caller_call_bytes", 16 * _MIB, "bytes",
    "The largest connection of the caller is closed.",
    "The part of `call_bytes` that the accounts without permissions of one namespace may hold together.")
LARGE_REQUEST_BYTES = Limit("large_request_bytes", 128 * _MIB, "bytes",
    "Further large requests wait. Callers take turns.",
    "A request of a subscription reserves its whole length, if that is more than 16 KiB.")
CALLER_REQUEST_BYTES = Limit("caller_request_bytes", 64 * _MIB, "bytes",
    "Further large requests of the caller wait.",
    "The part of `large_request_bytes` that one ztunnel, one machine's account or one peer's CA may reserve.")
WAITING_REQUEST_BYTES = Limit("waiting_request_bytes", 128 * _MIB, "bytes",
    "A stream of the caller with the most waiting requests ends. The caller tries again.",
    "A large request that waits holds its flow-control window: 64 KiB for a ztunnel, 1 MiB for a peer.")
LARGE_REQUEST_S = Limit("large_request_seconds", 30, "s",
    "The stream ends, but only if other large requests are waiting.",
    "The time to send a request after its memory is reserved.")
REFUSALS_LOGGED = Limit("refusals_logged", 20, "lines/s",
    "Further lines are left out. The next line about the same address counts them.",
    "Applies to each kind of refusal. One address may cause half of the lines.")

# -- ztunnels and other clients ---------------------------------------------------------------------------

STREAMS = Limit("streams", 20_000, "streams",
    "The client is refused and tries again.",
    "A stream costs about 100 KiB with TLS. More clients need more replicas.")
UNENTITLED_STREAMS = Limit("unentitled_streams", 200, "streams",
    "The client is refused.",
    "Counts callers with a valid token but no permissions. Their first request gets an error that says so.")
NEW_STREAMS_PER_S = Limit("new_streams_per_second", 200, "streams/s",
    "New streams wait for up to a second, and are then refused with RESOURCE_EXHAUSTED. The clients try"
    " again.",
    "A TLS handshake and a resume cost about 2 ms.")
FIRST_ANSWER_BYTES = Limit("first_answer_bytes", 192 * _MIB, "bytes",
    "The first responses of further streams wait.",
    "Each response stays in memory until its client has read it.")
FIRST_ANSWERS_WAITING = Limit("first_answers_waiting", 2_000, "streams",
    "The client is refused and tries again.",
    "Counts the streams that wait for their first response.")
TYPES_PER_STREAM = Limit("types_per_stream", 16, "types",
    "The stream ends.",
    "A client uses at most four types. Each type costs one subscription record.")
NAMES_PER_STREAM = Limit("names_per_stream", 50_000, "names",
    "The stream ends.",
    "Counts the names of an on-demand subscription. A client that needs more names uses the wildcard"
    " subscription.")
REQUEST_BYTES = Limit("request_bytes", 64 * _MIB, "bytes",
    "The stream ends.",
    "Applies to the subscriptions of ztunnels and machines. After a reconnect a client sends the names of all"
    " its resources. At 80 bytes each, 800,000 names fit.")
COMPRESSED_BYTES = Limit("compressed_request_bytes", 4 * _MIB, "bytes",
    "The stream ends.",
    "Applies to the size after decompression, because decompression blocks other work. Istio's programs do"
    " not compress requests.")
CONTROL_FRAMES = Limit("control_frames", 5_000, "frames",
    "The connection is closed.",
    "Counts pings, resets and refused calls of one connection in 15 s (peers: 30 s)."
    " The allowance grows when peerd sends data.")
RESPONSE_BYTES = Limit("response_bytes", 190 * _MIB, "bytes",
    "The response continues in another message.",
    "ztunnel accepts messages of at most 200 MiB.")
NODE_METADATA_BYTES = Limit("node_metadata_bytes", 64 * _KIB, "bytes",
    "The stream is refused.",
    "The description of the client is kept as long as its stream is open. The description of a ztunnel has"
    " 1 KiB.")
CLIENT_TEXT = Limit("client_text", 253, "characters",
    "The text is cut.",
    "Applies to each text by which a client describes itself, such as its version. No name in Kubernetes is"
    " longer.")
LOG_TEXT = Limit("log_text", 2_048, "characters",
    "The text is cut.",
    "Applies to each field of a log line, except a traceback.")
CHANGE_LOG_NAMES = Limit("change_log_names", 200_000, "names",
    "If a client falls further behind, its stream ends. It reconnects and resumes from the versions that"
    " it has.",
    "Applies to each type. With more changes, a resume is cheaper.")
ACK_OVERDUE_S = Limit("ack_overdue", 30, "s",
    "The stream ends; the client reconnects.",
    "The time from sending the last byte of a response until its ACK arrives. A working client needs"
    " milliseconds.")
WRITE_DEADLINE_S = Limit("write_deadline", 60, "s",
    "The stream ends; the client reconnects.",
    "A client that does not read keeps one message in memory, and delays the first responses to other"
    " clients.")
REJECTIONS_PER_STREAM = Limit("rejections_per_stream", 1_000, "names",
    "If the client rejects further resources, peerd does not keep the reasons.",
    "peerd keeps the reason for a NACK until the rejected resource changes.")
REFUSAL_TEXT = Limit("refusal_text", 256 * _KIB, "characters",
    "The text is cut.",
    "Applies to one NACK. The length is enough for all reasons that peerd keeps.")

# -- mirrors: their port also has the limits of the port for ztunnels ---------------------------------------

MIRRORS = Limit("mirrors", 250, "peers",
    "Further peers get no mirror, so istiod lacks their endpoints. A problem names their links.",
    "One Secret holds 1 MiB. While credentials are replaced, it has up to three kubeconfigs for each peer.")
MIRROR_REQUESTS = Limit("mirror_requests", 20_000, "requests",
    "Further requests get the status 429, and istiod tries again.",
    "Each istiod has nine watches for each peer, and twice as many while a mirror moves to another id.")
MIRROR_BACKLOG = Limit("mirror_backlog", 200_000, "events",
    "The watch ends, and istiod lists that kind again.",
    "Events wait in memory until a slow istiod reads them.")
MIRROR_SEND_S = Limit("mirror_send", 30, "s",
    "The request ends.",
    "The time in which a caller must read 200 objects of a mirror.")

# -- the HTTP port ----------------------------------------------------------------------------------------

HTTP_CONNECTIONS = Limit("http_connections", 64, "connections",
    "The oldest connection of the address with the most connections is closed.",
    "Counts requests that wait for their answer, or do not read it. Probes are answered without waiting.")
HTTP_WAITING = Limit("http_waiting", 1_000, "connections",
    "The oldest connection of the address with the most connections is closed.",
    "Counts connections that have not sent a whole request. A probe sends its request at once.")
HTTP_HEADER_BYTES = Limit("http_header_bytes", 16 * _KIB, "bytes",
    "The request is refused with status 431.",
    "Enough for a token of 8 KiB. The whole cluster can reach this port.")
NAMES_PAGE = Limit("names_page", 10_000, "entries",
    "`next` in the answer says where the next page of `/debug/names` starts.",
    "Counts names and the clusters that serve them. A page has about 2 MB and takes a tenth of a second.")
DIFFERENCES_PAGE = Limit("differences_page", 10_000, "entries",
    "Further services that differ are only counted.",
    "Counts the clusters and policies that `/debug/differences` lists.")
PAGE_ROWS = Limit("page_rows", 50, "rows",
    "The other rows of the table are on further pages.",
    "Applies to each table of the dashboard. The worst rows come first.")
CHANGES = Limit("changes", 200, "changes",
    "The oldest change is forgotten.",
    "The dashboard remembers this many changes of peers, and as many of global names.")
METRIC_NAMES = Limit("metric_names", 100, "names",
    "Further names in the same state are only counted, and get no alert of their own.",
    "A dead peer can move the calls of all names, and each name would be a series in Prometheus.")
CHANGE_NAMES = Limit("change_names", 100, "names",
    "Further names are only counted. The change is then shown for all names of its cluster.",
    "One change on the dashboard can concern all names of a peer.")
PAGE_NAMES = Limit("page_names", 100_000, "entries",
    "The dashboard shows only the first names. A search finds the others.",
    "To find serious problems, the dashboard checks each name and each cluster that serves it. Checking this"
    " many entries takes half a second.")
HTTP_SECONDS = Limit("http_seconds", 10, "s",
    "The connection is closed.",
    "The time that a client has to send its request headers. It has the same time to read the response.")
MESH_FLOWS = Limit("mesh_flows", 20_000, "flows",
    "Each cluster gets an equal part, for its failing and largest flows. The dashboard says how many are left"
    " out.",
    "Counts the flows of other clusters on the dashboard and in `/debug/traffic`. 200 clusters always fit.")
ZTUNNEL_METRICS_BYTES = Limit("ztunnel_metrics_bytes", 128 * _MIB, "bytes",
    "The dashboard shows that the traffic is unknown. peerd tries again after ten minutes.",
    "Applies to the metrics of all ztunnels together, which peerd reads every 30 s if it has no"
    " `--prometheus-url`. That is about 35,000 pairs of a caller and a service.")
ZTUNNEL_METRICS_SECONDS = Limit("ztunnel_metrics_seconds", 25, "s",
    "The remaining ztunnels are not counted, and the dashboard shows that the numbers are incomplete.",
    "The time in which peerd reads the metrics of all ztunnels. One ztunnel has 5 s.")
PROMETHEUS_SECONDS = Limit("prometheus_seconds", 10, "s",
    "The dashboard shows that the traffic is unknown.",
    "The time that Prometheus (`--prometheus-url`) has to answer. The dashboard waits for only one second.")
PROMETHEUS_BYTES = Limit("prometheus_bytes", 16 * _MIB, "bytes",
    "The dashboard shows that the traffic is unknown.",
    "Applies to one answer of Prometheus (`--prometheus-url`). With 2,000 peers, an answer has 5 MB.")

# -- east-west gateways -----------------------------------------------------------------------------------

GATEWAY_PARAMETER_BYTES = Limit("gateway_parameter_bytes", 64 * _KIB, "bytes",
    "The ConfigMap is refused; the gateway stays as it is. A condition of the Gateway says so.",
    "Real parameters of a gateway are 100 times smaller than this limit. Parsing a ConfigMap of this size"
    " takes a tenth of a second.")
GATEWAY_TRUST_BYTES = Limit("gateway_trust_bytes", 100_000, "bytes",
    "The gateway stays as it is. A condition of the Gateway says so.",
    "At least 50 roots of other trust domains fit. The roots go into an environment variable, which Linux"
    " limits to 128 KiB.")

GATEWAY_REVOKED = Limit("gateway_revoked", 10_000, "certificates",
    "Gateways refuse only the most recently revoked certificates. The log says so.",
    "Counts the serial numbers in revocation lists. A gateway compares all of them with each caller's"
    " certificate, which takes 5 ms.")
GATEWAY_CALLERS = Limit("gateway_callers", 1_000, "workloads",
    "Through our gateway, further ones reach only the mixed names that all Pods of their namespace may call.",
    "The workloads of one namespace whose egress NetworkPolicies allow more than that.")
GATEWAY_WITHDRAWN = Limit("gateway_withdrawn", 2_000, "names",
    "The oldest names are forgotten. A tunnel to such a name continues, if it has not ended yet.",
    "Counts the names and ports whose export has ended. Gateways need them for 30 s, to end open tunnels.")
HOP_LINKS = Limit("hop_links", 250, "links",
    "The calls of newer links take no local hop. The east-west Gateway reports that.",
    "Each replica of the gateway has the configuration of all these links, and keeps connections to them.")
UNKNOWN_CA_S = Limit("unknown_ca_seconds", 8, "s",
    "The gateway refuses the waiting calls, and further ones at once, until a peer proves the CA.",
    "The first calls of an unknown CA wait while peerd asks its peers. Callers wait 10 s for a connection. No"
    " metric counts this limit.")
UNKNOWN_CAS = Limit("unknown_cas", 6, "CAs/min",
    "The gateway refuses the calls of a further unknown CA without asking the peers.",
    "Each question makes all peers ask their CAs for a certificate.")
HELD_CALLS = Limit("held_calls", 500, "tunnels",
    "The gateway refuses further calls of unknown CAs at once.",
    "Counts the calls that wait for one replica of peerd to learn whose CA they have.")
GATEWAY_ISSUERS = Limit("gateway_issuers", 20_000, "certificates",
    "A thread of the gateway forgets which CAs signed its callers' certificates, and checks them again.",
    "The issuer of a certificate is verified once, not for each tunnel. No metric counts this limit.")

# A gateway's Envoy enforces the following limits (peerd/gateway/envoy_*.py). Each names its metric.
GATEWAY_CONNECTIONS = Limit("gateway_connections", 20_000, "connections",
    "New connections are closed.",
    "Counts the connections to all ports of one replica. ztunnel opens one for each calling Pod.",
    "`envoy_listener_downstream_global_cx_overflow`")
GATEWAY_STALLED_PERCENT = Limit("gateway_stalled", 45, "% of memory",
    "Tunnels with much unread data are reset, the fullest first.",
    "A stalled tunnel holds a hundred times the memory of a healthy one.",
    "`envoy_envoy_overload_actions_reset_high_memory_stream_count`")
GATEWAY_FULL_PERCENT = Limit("gateway_full", 65, "% of memory",
    "New connections are closed. A little later, new tunnels are refused too.",
    "The rest is for the buffers of open connections, in Envoy and in the kernel.",
    "`envoy_listener_downstream_cx_overload_reject`")
GATEWAY_CONNECTION_AGE_S = Limit("gateway_connection_age", 900, "s",
    "The caller opens another connection for new tunnels. Open tunnels continue.",
    "So a busy caller reaches new replicas, and shows its certificate again.",
    "`envoy_http_downstream_cx_max_duration_reached`")
GATEWAY_STREAMS = Limit("gateway_streams", 1_000, "tunnels",
    "The caller opens another connection.",
    "Counts the tunnels in one connection. ztunnel opens another connection after 100 tunnels. All callers"
    " must obey the limit.",
    "none: callers know the limit and obey it")
GATEWAY_TUNNELS = Limit("gateway_tunnels", 50_000, "tunnels",
    "New tunnels are refused.",
    "Counts the tunnels from one replica to one name. Each tunnel is a TCP connection, and the replica's"
    " address has 28,000 source ports for each destination Pod.",
    "`envoy_cluster_upstream_rq_pending_overflow` and `envoy_cluster_upstream_rq_active_overflow`")
GATEWAY_RESETS = Limit("gateway_resets", 500, "streams",
    "The connection is closed if most streams were reset within a second of their start.",
    "Counts the finished streams of one connection. So many early resets indicate an attack"
    " (CVE-2023-44487).",
    "`envoy_http_downstream_rq_too_many_premature_resets`")
GATEWAY_RESET_RATE = Limit("gateway_reset_rate", 5_000, "streams a second",
    "The connection is closed.",
    "Counts the resets in one connection. ztunnel resets each tunnel whose client closes first, so this is"
    " above what one of Envoy's workers can open.",
    "`envoy_http_downstream_cx_protocol_error`")
GATEWAY_HEADERS = Limit("gateway_headers", 32, "headers",
    "The tunnel is refused.",
    "A CONNECT of ztunnel has eight headers. Further headers only cost processor time.",
    "`envoy_http2_header_overflow`")
GATEWAY_HEADER_KIB = Limit("gateway_header_kib", 8, "KiB",
    "The tunnel is refused.",
    "The longest headers of a CONNECT are `baggage` and `forwarded`. They have less than 1 KiB.",
    "access log: `http2.header_list_size_too_large`")
GATEWAY_EMPTY_FRAMES = Limit("gateway_empty_frames", 1, "frames",
    "The connection is closed.",
    "A series of empty DATA frames has no meaning and wastes processor time (CVE-2019-9518).",
    "`envoy_http2_inbound_empty_frames_flood`")
GATEWAY_PRIORITY_FRAMES = Limit("gateway_priority_frames", 10, "frames",
    "The connection is closed.",
    "Applies to each stream. No client in the mesh sends priority frames (CVE-2019-9513).",
    "`envoy_http2_inbound_priority_frames_flood`")
GATEWAY_CONTROL_FRAMES = Limit("gateway_control_frames", 1_000, "frames",
    "The connection is closed.",
    "Counts the unread responses to PING and SETTINGS frames (CVE-2019-9512).",
    "`envoy_http_downstream_cx_destroy_local`")
GATEWAY_HANDSHAKE_S = Limit("gateway_handshake", 10, "s",
    "The connection is closed.",
    "Applies to the outer TLS handshake. The time is enough for the slowest network.",
    "`envoy_listener_downstream_cx_transport_socket_connect_timeout`")
GATEWAY_HEAD_S = Limit("gateway_head", 10, "s",
    "The tunnel is refused.",
    "The headers of a CONNECT fit in one frame. A client that takes longer to send them is an attacker"
    " (slow loris).",
    "`envoy_http_downstream_rq_header_timeout`")
GATEWAY_IDLE_TUNNEL_S = Limit("gateway_idle_tunnel", 3_600, "s",
    "The tunnel is closed.",
    "The time without a byte in either direction. Istio's proxies have the same limit.",
    "`envoy_http_downstream_rq_idle_timeout`")
GATEWAY_IDLE_CONNECTION_S = Limit("gateway_idle_connection", 900, "s",
    "The connection is closed.",
    "The time without a tunnel. An idle connection holds buffers, but closing it too early costs a new"
    " handshake.",
    "`envoy_http_downstream_cx_idle_timeout`")
GATEWAY_WINDOW_BYTES = Limit("gateway_window_bytes", 8 * _MIB, "bytes",
    "The sender waits.",
    "Applies to the unread data of one tunnel. Envoy refills it only when half is used, so it is twice"
    " ztunnel's window. A ztunnel's tunnel never holds more than 4 MiB.",
    "none: flow control")
GATEWAY_SOCKET_BYTES = Limit("gateway_socket_bytes", 131_072, "bytes",
    "The sender waits.",
    "Data that waits in the kernel, for each direction of a TCP connection. It counts towards the Pod's"
    " memory, but Envoy does not see it. This allows 130 MB/s to a Pod that is 1 ms away.",
    "none: flow control")
GATEWAY_BUFFER_BYTES = Limit("gateway_buffer_bytes", 65_536, "bytes",
    "The sender waits.",
    "Unread data of one TCP connection in Envoy, for each direction. A tunnel also buffers up to"
    " two windows.",
    "`envoy_http_downstream_flow_control_paused_reading_total`")
GATEWAY_POD_BUFFER_BYTES = Limit("gateway_pod_buffer_bytes", 262_144, "bytes",
    "The sender waits.",
    "Replaces `gateway_buffer_bytes` for a connection to a Pod. Envoy reads this much at once, and then"
    " pauses all tunnels of the caller. So smaller reads cost more processor time.",
    "none: flow control")
# fmt: on

_ALL = [limit for limit in tuple(globals().values()) if isinstance(limit, Limit)]
LIMITS = tuple(limit for limit in _ALL if not limit.envoy_metric)
"""The limits that peerd enforces itself."""

_hits: Counter[str] = Counter()


def hit(limit: Limit) -> None:
    """Record that *limit* refused, cut or delayed something."""
    _hits[limit.name] += 1


def hits(limit: Limit) -> int:
    """Return how often *limit* was reached since the process started."""
    return _hits[limit.name]
