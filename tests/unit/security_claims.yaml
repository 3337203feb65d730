# Each statement of SECURITY.md, and the tests that would fail if it were untrue (tests/unit/test_security_page.py).
# `untested` says why a statement needs none. If you change a statement, check its tests.
- statement: >-
    Please report problems privately, through the repository's private vulnerability reporting. Please open no
    public issue. A fix is published together with an advisory, which names you if you like. The latest
    release is supported.
  untested: advice, or how to report
- statement: >-
    Each statement on this page is held by a test: `tests/unit/security_claims.yaml` names it.
  tests:
    - tests/unit/test_security_page.py::test_each_statement_is_covered_by_a_test
- statement: >-
    | the CA's signing key | `--ca-dir` (`ca-key.pem`) or the CA's Secret, and memory | issue any identity of
    the trust domain, in every cluster that trusts the root |
  tests:
    - tests/unit/identity/test_ca_bundle.py::test_the_cacerts_layout_is_read
    - tests/unit/identity/test_ca_create.py::test_only_the_owner_can_read_it
- statement: >-
    | the root's key | only where `peerd certs` wrote `root-key.pem`: keep it offline | issue CAs |
  tests:
    - tests/unit/cli/test_certs.py::test_two_clusters_under_one_root
- statement: >-
    | the key of peerd's own identity | memory only | pose as this control plane to peers until its
    certificate expires |
  tests:
    - tests/unit/identity/test_own_certificate.py::test_the_certificate_is_reused_for_half_its_lifetime
    - tests/unit/transport/test_tls.py::test_a_key_is_never_printed
- statement: >-
    | an east-west gateway's key | its own Pod only | pose as this gateway until its certificate expires, but
    read nothing that passes |
  tests:
    - tests/unit/gateway/test_envoy_secrets.py::test_a_file_is_replaced_by_rename_and_readable_by_its_owner_alone
    - tests/unit/gateway/test_companion.py::test_it_is_renewed_at_half_its_life_with_a_new_key
- statement: >-
    | callers' tokens | memory, while they are valid; never in a log or a file | call as that account until
    the token expires |
  tests:
    - tests/unit/identity/test_authentication.py::test_a_token_is_in_no_log_line
    - tests/unit/identity/test_token_review.py::test_no_answer_outlives_the_token
- statement: >-
    | exports of peers, allocated addresses | `--state-dir`, readable by its owner only | learn service names,
    and change what is served after a restart |
  tests:
    - tests/unit/state/test_directory.py::test_the_directory_is_private_and_created_with_its_parents
    - tests/unit/state/test_journal.py::test_the_file_is_for_its_owner_only
- statement: >-
    | `--xds-addr` (15012), TLS 1.2 or 1.3 | a service account of this cluster with a valid token | *ztunnel*: the
    account is in `--trusted-ztunnel-accounts` | read all addresses and policies; get certificates for
    accounts with a Pod on its own node |
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
    - tests/unit/identity/test_certificate_rules.py::test_a_ztunnel_may_request_identities_of_pods_on_its_node
    - tests/unit/transport/test_tls.py::test_tls_1_2_is_refused
- statement: >-
    | | | *operator*: another account of the system namespace | read istioctl's debug types; get a certificate
    for itself |
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
    - tests/unit/identity/test_certificate_service.py::test_the_caller_gets_its_own_identity
- statement: >-
    | | | *machine*: an account that a WorkloadEntry names, where the Namespace has the label
    `peerd.io/machines=true` | read all addresses and policies; get a certificate and new tokens for itself |
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
    - tests/unit/identity/test_machines.py::test_only_the_account_that_an_entry_names_is_a_machine
    - tests/unit/identity/test_machines.py::test_a_machine_gets_a_new_token_for_its_own_account
- statement: >-
    | | | *workload*: any other account | get a certificate for itself, nothing else |
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
    - tests/unit/identity/test_certificate_rules.py::test_without_trusted_accounts_every_caller_is_refused
- statement: >-
    | `--peer-addr`, mutual TLS 1.3 | a control plane: its certificate names the account that
    `--peer-service-account` or an istio-remote Gateway says | *peer* | read exported services, segments and
    peer information |
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
    - tests/integration/test_peer_identity.py::test_a_client_that_is_no_peer_is_refused_by_the_server
    - tests/unit/peering/test_peer_acceptance.py::test_everybody_else_is_refused_with_the_reason
- statement: >-
    | `--gateway-addr`, mutual TLS 1.3, off by default | an east-west gateway: its certificate names the
    account of one of our Gateways of class `istio-eastwest` | *gateway* | read the Envoy configuration of
    that Gateway |
  tests:
    - tests/unit/gateway/test_envoy_xds.py::test_the_port_admits_nobody_else
    - tests/unit/gateway/test_envoy_xds.py::test_each_gateway_is_given_its_own_listeners
    - tests/unit/gateway/test_envoy_xds.py::test_without_a_port_nothing_is_encoded
- statement: >-
    | `--http-addr` | everybody | | read `/ready`, `/metrics`, `/version` |
  tests:
    - tests/unit/observe/test_http.py::test_metrics_need_no_token
- statement: >-
    | | an operator with a valid token | *operator* | read the page `/` and `/debug/...` |
  tests:
    - tests/unit/observe/test_http.py::test_debug_needs_a_token_for_each_path
    - tests/unit/identity/test_access.py::test_a_node_proxy_and_a_workload_are_refused_with_the_reason
- statement: >-
    | | every process of this host or Pod, and whoever may forward a port of the Pod; off with
    `--debug-loopback=token` | *loopback* | the same |
  tests:
    - tests/unit/identity/test_access.py::test_loopback_needs_no_token_if_the_setting_allows_it
    - tests/integration/test_serve_cli.py::test_debug_needs_no_token_over_loopback
    - tests/integration/test_serve_cli.py::test_debug_is_refused_without_a_token
- statement: >-
    | `--kiali-addr`, off by default; the chart sets it on loopback | as on `--http-addr` | | the same |
  tests:
    - tests/integration/test_observers.py::test_kiali_and_the_page_have_what_they_need
- statement: >-
    | `--insecure-plaintext-addr`, off by default, loopback only | every process of this host or Pod |
    *loopback* | read what ztunnels and istioctl read, but get no certificates |
  tests:
    - tests/unit/cli/test_config.py::test_loopback_addresses_may_be_plaintext
    - tests/unit/identity/test_certificate_service.py::test_a_caller_without_an_identity_gets_no_certificate
- statement: >-
    Everything else is refused. [peerd/identity/authorisation.py](peerd/identity/authorisation.py) is the one table
    of who may read what.
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
- statement: >-
    A token is valid if this cluster signed it, it has not expired, and its audience is one of
    `--token-audiences`.
  tests:
    - tests/unit/identity/test_tokens.py::test_an_invalid_claim_is_named
    - tests/unit/identity/test_tokens.py::test_tokens_of_other_issuers_are_refused
- statement: >-
    peerd can make tokens for the accounts of machines, and for no other accounts.
  tests:
    - tests/unit/operate/test_machines.py::test_peerd_may_renew_the_token_of_this_account_only
    - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
- statement: >-
    peerd never serves private keys.
  tests:
    - tests/unit/identity/test_authorisation.py::test_no_caller_may_read_secrets
- statement: >-
    A refused caller receives `authentication failure` and no reason. The reason is in peerd's log.
  tests:
    - tests/unit/identity/test_authentication.py::test_a_caller_without_a_valid_token_is_refused
- statement: >-
    Sidecars and other containers of the same Pod are loopback callers. With `hostNetwork` every process of
    the node does.
  untested: says what is not protected
- statement: >-
    Over loopback, a request that a proxy passes on for another program needs a token.
  tests:
    - tests/unit/identity/test_access.py::test_a_proxy_in_our_pod_does_not_open_the_page_to_others
    - tests/unit/identity/test_access.py::test_everybody_else_needs_a_token
- statement: >-
    Over loopback, a page of another site cannot read `/debug` through your browser. Without a token, peerd
    answers only under the names `localhost` and `127.0.0.1`, and only to its own page or a typed address.
  tests:
    - tests/unit/identity/test_access.py::test_a_foreign_host_name_is_refused
    - tests/unit/identity/test_access.py::test_a_request_by_a_page_of_another_site_is_refused
    - tests/unit/identity/test_access.py::test_a_typed_address_and_our_own_links_are_answered
- statement: >-
    A refused control plane receives the identity and issuer that it showed, not those that would be accepted.
  tests:
    - tests/integration/test_peering.py::test_a_refusal_names_the_presented_identity
- statement: >-
    A ztunnel gets a certificate for a workload's account only if all of this is true:
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    The ztunnel's account is trusted, and its token belongs to a Pod that exists.
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    A Pod of the wanted account runs on the same node.
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    The wanted identity is of our own trust domain.
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    So a stolen ztunnel token is worth the identities of one node. A compromised node can use the identities
    of all its Pods: nothing outside the node can prevent that.
  untested: says what is not protected
- statement: >-
    From a request peerd takes the public key only, and the caller must prove that it has the private one.
  tests:
    - tests/unit/identity/test_certificate_signer.py::test_nothing_of_the_request_but_its_key_is_taken
    - tests/unit/identity/test_certificate_signer.py::test_a_bad_request_is_refused_with_its_reason
- statement: >-
    A certificate is never a CA. It lives 24 hours unless the caller asks otherwise, and 90 days at most.
  tests:
    - tests/unit/identity/test_certificate_signer.py::test_lifetime_follows_the_request
    - tests/unit/identity/test_certificate_signer.py::test_more_than_ninety_days_are_refused
    - tests/unit/identity/test_certificate_signer.py::test_every_chain_passes_ztunnel_and_openssl
- statement: >-
    A certificate for another account than the caller's lives one day at most.
  tests:
    - tests/unit/identity/test_certificate_service.py::test_a_certificate_for_another_lives_a_day_at_most
- statement: >-
    peerd does not revoke certificates itself. Gateways refuse callers whose certificate or CA is revoked in
    your `ca-crl.pem`; peerd's own ports do not read it. To end all trust in a stolen certificate early, replace
    the CA that issued it and remove its root.
  tests:
    - tests/integration/test_gateway_callers.py::test_a_revoked_certificate_is_refused
    - tests/unit/identity/test_ca_bundle.py::test_a_revocation_list_is_handed_on
- statement: >-
    Whoever may write into one namespace changes nothing for other namespaces, whatever they write there:
    clients elsewhere reach what they reached before, under the same policies, and peers receive the same.
  tests:
    - tests/unit/derive/test_tenants.py::test_nothing_that_a_tenant_writes_changes_what_others_have
- statement: >-
    Gateways of the classes `istio-remote` and `istio-eastwest` have an effect only in the system namespace
    and in the namespaces that an operator lists (`--trusted-gateway-namespaces`, `--gateway-namespaces`).
    Elsewhere their status names the setting.
  tests:
    - tests/unit/derive/test_gateway_trust.py::test_a_tenants_gateway_does_nothing_and_says_which_setting_it_needs
    - tests/unit/publish/test_status_publisher.py::test_a_gateway_in_a_tenants_namespace_says_which_setting_it_needs
- statement: >-
    A ServiceEntry that names a host of another namespace, or an address of another owner's Pod or VM, of a
    node, or of another cluster's gateway, applies to its own namespace only.
  tests:
    - tests/unit/derive/test_claims.py::test_an_entry_with_a_host_or_address_of_others_serves_only_its_own_namespace
- statement: >-
    A WorkloadEntry or an endpoint with another owner's address is reached through its own services only.
  tests:
    - tests/unit/derive/test_claims.py::test_a_workload_with_an_address_of_others_is_only_reached_through_services
- statement: >-
    The owner of a waypoint's address is looked up among Services, which get their addresses from Kubernetes.
  tests:
    - tests/unit/derive/test_claims.py::test_a_service_entry_at_a_waypoints_address_gets_none_of_its_requests
- statement: >-
    A copy of an object that peerd generates records nothing about services of other namespaces.
  tests:
    - tests/unit/app/test_generated_entries.py::test_a_copy_of_our_object_cannot_record_addresses_or_takeovers_of_others
- statement: >-
    A WorkloadEntry lets a [machine](docs/machines.md) read addresses only where a user who may change the
    Namespace allows it.
  tests:
    - tests/unit/identity/test_machines.py::test_an_entry_counts_only_where_an_operator_allows_machines
    - tests/unit/derive/test_outside.py::test_a_workload_entry_changes_nothing_where_no_operator_allows_machines
- statement: >-
    Host names and addresses outside the cluster belong to the oldest entry that names them, as in Istio. To
    keep every ServiceEntry to its own namespace, set `serviceEntryVisibility` in the mesh configuration.
    ztunnels before 1.31 do not know this limit. The first tenant to use a free alias, or a free name in the
    segment's domain, has it.
  untested: says what is not protected
- statement: >-
    Both ends verify the other's certificate: its root, its trust domain, its namespace and its account.
    Certificates of workloads and gateways are refused.
  tests:
    - tests/integration/test_peer_identity.py::test_the_dialler_refuses_a_server_with_an_unexpected_identity
    - tests/integration/test_peer_identity.py::test_a_client_that_is_no_peer_is_refused_by_the_server
- statement: >-
    A root speaks only for the trust domains that it is configured for.
  tests:
    - tests/integration/test_peer_identity.py::test_a_root_is_trusted_only_for_its_own_trust_domain
- statement: >-
    Every handshake verifies in full, so the removal of a root applies at once.
  tests:
    - tests/unit/transport/test_tls.py::test_a_session_is_not_resumed_past_a_removed_root
- statement: >-
    peerd passes nothing on that a peer exports.
  tests:
    - tests/unit/derive/test_global_services.py::test_nothing_imported_is_exported_again
- statement: >-
    A peer cannot name hosts of our system namespace. It replaces local names only if the Service, its
    Namespace or the peer's Gateway allows that.
  tests:
    - tests/unit/peering/test_validation.py::test_the_system_namespace_is_never_imported_into
    - tests/unit/derive/test_global_services.py::test_an_exporter_cannot_take_over_a_local_name
- statement: >-
    A peer names services as `<name>.<namespace>.<domain>`, without dots in the first two. The domain is
    `mesh.internal`, that of a Segment in our system namespace, or one that its Gateway lists.
  tests:
    - tests/unit/peering/test_validation.py::test_names_are_single_labels
    - tests/unit/derive/test_segments.py::test_a_peers_domain_counts_only_if_this_cluster_lists_it
- statement: >-
    A peer gets an alias only if a template of our own Segment could have made it, and nothing of ours has it.
  tests:
    - tests/unit/derive/test_aliases.py::test_a_peers_alias_is_accepted_only_if_one_of_our_templates_can_make_it
    - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
- statement: >-
    Identities that a peer exports are of its own trust domain.
  tests:
    - tests/unit/derive/test_global_services.py::test_identities_outside_the_peers_trust_domain_are_refused
- statement: >-
    A peer can set a service's age only for the names that it exports.
  tests:
    - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
    - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
- statement: >-
    peerd does not believe a peer that names an address of our Pods, Services, gateways or nodes, or an
    address that an older entry or the peer of an older Gateway has.
  tests:
    - tests/unit/derive/test_peers_claims.py::test_a_peers_workload_cannot_have_an_address_of_this_cluster
    - tests/unit/derive/test_outdated_links.py::test_a_peer_cannot_announce_addresses_of_this_cluster
    - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
- statement: >-
    What a peer may send is limited in number and size.
  tests:
    - tests/unit/peering/test_imports.py::test_one_resource_too_many_is_refused_and_an_update_of_a_held_one_is_not
    - tests/unit/peering/test_imports.py::test_a_resource_too_large_is_refused_and_counted
- statement: >-
    An instance of a peer belongs to the issuer of its first certificate.
  tests:
    - tests/integration/test_peering.py::test_an_instance_is_not_displaced_by_a_certificate_of_another_issuer
- statement: >-
    Services of scope `segment` are not shown to a peer that our own link knows in another segment.
  tests:
    - tests/integration/test_peering.py::test_a_peer_cannot_see_another_segment_by_claiming_it
- statement: >-
    An [automatic link](docs/peering.md#automatic-links) leads only to clusters that `linking-allow` admits: by
    id, trust domain and issuer.
  tests:
    - tests/unit/peering/test_linking.py::test_clusters_outside_the_allow_list_are_not_linked
- statement: >-
    A member that lies about others gains nothing. It only announces an address to dial. The program that
    answers there must have a certificate of the announced trust domain and issuer, and must announce the same
    cluster.
  tests:
    - tests/simulation/test_linked.py::test_members_link_to_each_other_and_to_no_others
    - tests/unit/app/test_linking.py::test_a_link_requires_the_announced_issuer
    - tests/unit/peering/test_peer_acceptance.py::test_an_automatic_link_adds_a_control_plane_only_once_that_one_has_answered_there
- statement: >-
    An issuer speaks for one cluster, unless `linking-allow` names it. So a member cannot invent clusters and
    answer for them.
  tests:
    - tests/unit/peering/test_linking.py::test_a_member_cannot_invent_clusters_under_its_own_ca
    - tests/simulation/test_linked.py::test_a_lying_member_is_noticed
- statement: >-
    A cluster that connects says itself where it is, and this replaces the data of others.
  tests:
    - tests/unit/peering/test_linking.py::test_a_false_address_is_corrected_when_the_cluster_connects
- statement: >-
    peerd never links automatically to an address of our Pods, Services or nodes, and to at most 1,000
    clusters.
  tests:
    - tests/unit/app/test_linking.py::test_a_peer_cannot_make_peerd_dial_its_own_addresses
    - tests/unit/peering/test_linking.py::test_links_are_limited_and_working_ones_come_first
- statement: >-
    With [shared views](docs/peering.md#the-whole-mesh) a peer sees our links with their last errors, which may
    name addresses, and how many global names and problems we have: no names of services, Pods or objects.
  tests:
    - tests/unit/app/test_shared_view.py::test_broken_links_come_first_and_the_view_is_limited
- statement: >-
    What other clusters show is text on our pages, of limited length.
  tests:
    - tests/unit/observe/test_mesh.py::test_the_page_shows_links_of_other_clusters_and_escapes_their_text
- statement: >-
    **This is not protected.** With automatic links each accepted control plane learns the ids and addresses
    of all members. In a shared trust domain, a new cluster can take an id that no cluster has at the moment,
    if `linking-allow` names no issuer for it. A hostile peer can serve wrong endpoints for the services that
    it exports, or stop serving them. It can claim an address that no cluster of the mesh has, and addresses
    of peers with younger Gateways. A control plane that no Gateway of ours leads to can claim to be in our
    segment and read the summaries of its services, and so can one that uses another cluster's name if that
    cluster's issuer is not pinned. If tenants do not trust each other's control planes, pin each peer's
    issuer and link both ways, or give each tenant a trust domain.
  untested: says what is not protected
- statement: >-
    A gateway admits workloads of accepted trust domains, each under its own roots.
  tests:
    - tests/integration/test_gateway_refusals.py::test_callers_of_another_root_or_trust_domain_are_refused_by_tls
    - tests/unit/gateway/test_envoy_secrets.py::test_each_trust_domain_is_admitted_under_its_own_roots_alone
- statement: >-
    Callers reach exported services only.
  tests:
    - tests/integration/test_gateway_refusals.py::test_a_service_that_is_not_exported_is_unknown
- statement: >-
    A gateway sees who calls and which name, but nothing that is said: the inner tunnel ends at the Pod.
  tests:
    - tests/integration/test_gateway_refusals.py::test_the_caller_verifies_the_inner_identity
- statement: >-
    The Pod judges the caller by the caller's own certificate, and by authorization policies.
  tests:
    - tests/integration/test_gateway_refusals.py::test_an_inner_tunnel_without_a_certificate_is_refused_by_the_pod
- statement: >-
    Port 15443, if you open it, checks no certificate itself. It leads only to sidecars of exported services, and
    takes only Istio's mutual TLS, which a sidecar checks.
  tests:
    - tests/e2e/test_gateway_traffic.py::test_mutual_tls_is_passed_on_to_a_sidecar_by_its_sni
- statement: >-
    Whoever writes the ConfigMap of a Gateway's parameters cannot choose the gateway's image, command,
    volumes, account, privileges or network, unless `--gateway-parameters=any` is set.
  tests:
    - tests/unit/gateway/test_parameters.py::test_settings_that_reach_beyond_a_gateway_are_refused
- statement: >-
    **This is not protected.** A gateway does not judge which workload may call which service: every caller of
    an accepted trust domain reaches the Pod's ztunnel. Whoever guesses the name of a service of scope
    `segment` reaches it from other segments. In a shared trust domain another cluster's gateway of the same
    namespace and account can read the addresses of exported Pods from `--gateway-addr`: keep that port inside
    the cluster, as the chart's NetworkPolicy does. With `--gateway-image` peerd may write Deployments,
    Services and ServiceAccounts in the gateways' namespaces: whoever runs as peerd's account can run any Pod
    there.
  untested: says what is not protected
- statement: >-
    By default all clusters share one trust domain, and today's ztunnel needs that for traffic between
    clusters. They then trust each other's CAs completely:
  untested: says what is not protected
- statement: >-
    Whoever has one cluster's signing key can issue every identity of every cluster. Authorization policies
    name identities, not clusters.
  untested: says what is not protected
- statement: >-
    An account of the same namespace and name in two clusters is the same identity.
  untested: says what is not protected
- statement: >-
    Control planes of all clusters have the same identity, too. The key of the CA that issued their
    certificate distinguishes them.
  untested: says what is not protected
- statement: >-
    If a Gateway pins it (`peering.peerd.io/issuer-sha256`, as `peerd certs show` prints it), no other
    cluster's CA can pose as that peer to peerd.
  tests:
    - tests/integration/test_peer_identity.py::test_in_a_shared_trust_domain_the_pinned_issuer_tells_clusters_apart
- statement: >-
    The pin does not limit what that CA can do to traffic. If that is too much, give each cluster its own
    trust domain: control planes then accept each other by each other's roots, and traffic between clusters is
    limited to what ztunnel can verify.
  untested: says what is not protected
- statement: >-
    Everything that can grow has a limit with its reason in [peerd/limits.py](peerd/limits.py), and a metric
    that counts when it is hit.
  tests:
    - tests/unit/test_limits.py::test_limit_is_used_and_tested
- statement: >-
    A caller proves who it is before it takes a place or a turn.
  tests:
    - tests/unit/xds/test_ads.py::test_an_unauthorized_caller_takes_no_place_from_others
    - tests/unit/identity/test_certificate_service.py::test_an_unauthenticated_caller_takes_no_place_in_the_queue
- statement: >-
    Requests for certificates go in turn by caller, so a thousand of one caller do not delay others.
  tests:
    - tests/unit/identity/test_fair_queue.py::test_a_frequent_caller_waits_only_behind_its_own_requests
- statement: >-
    Tokens that the API server judges go in turn by the host that shows them.
  tests:
    - tests/unit/identity/test_token_review.py::test_many_bad_tokens_of_one_host_do_not_delay_others
- statement: >-
    Whoever copies a machine's token can renew it until the machine is removed (`peerd machine remove`).
  untested: says what is not protected
- statement: >-
    With `--jwks-file` a token of a deleted account is valid until it expires. Without that setting the API
    server judges tokens, and its answer is used for a minute.
  untested: says what is not protected
- statement: >-
    `/debug` on `--http-addr` takes a token over plain HTTP. Keep that address inside the cluster, use a
    port-forward, or read debug types over the xDS port, which is TLS.
  untested: says what is not protected
- statement: >-
    Without `--token-issuer` every issuer is accepted that signs with a key of the key set. Set it.
  untested: says what is not protected
- statement: >-
    peerd may list the Secrets of its system namespace, to warn of old remote secrets. It reads their names
    only. You can take the right away: only the warning is lost.
  untested: says what is not protected
- statement: >-
    The signing key is in the process's memory, not in a hardware module. Use an intermediate CA, never the
    root.
  untested: says what is not protected
- statement: >-
    Without a CA of your own, peerd makes a root, and keeps its key in the state directory or in Secret
    `istio-ca-secret`. No other cluster trusts it.
  untested: says what is not protected
