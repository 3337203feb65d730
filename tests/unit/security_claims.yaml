# Each statement of SECURITY.md, and the tests that would fail if it were untrue (tests/unit/test_security_page.py).
# `untested` says why a statement needs none. If you change a statement, check its tests.
- statement: >-
    Please report problems privately, through the repository's private vulnerability reporting. Do not open a
    public issue. A fix is published together with an advisory, which names you if you like. The latest
    release is supported.
  untested: advice, or how to report
- statement: >-
    `tests/unit/security_claims.yaml` names the tests for each statement on this page, or says why it needs
    none.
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
    not read the traffic that passes through it |
  tests:
    - tests/unit/gateway/test_envoy_secrets.py::test_a_file_is_replaced_by_rename_and_readable_by_its_owner_alone
    - tests/unit/gateway/test_companion.py::test_it_is_renewed_at_half_its_life_with_a_new_key
- statement: >-
    | callers' tokens | memory, while they are valid; never in a log or a file | call as the token's account
    until the token expires |
  tests:
    - tests/unit/identity/test_authentication.py::test_a_token_is_in_no_log_line
    - tests/unit/identity/test_token_review.py::test_no_answer_outlives_the_token
- statement: >-
    | the user, password and query in the URL of `--source` | the setting, and memory; never in a log, a
    diagnostic or a bug report | read your inventory |
  tests:
    - tests/unit/sources/test_secret_urls.py::test_a_faulty_answer_is_reported_without_the_url
    - tests/unit/sources/test_secret_urls.py::test_a_wrong_setting_is_reported_without_the_secrets_of_its_url
    - tests/unit/operate/test_bug_report.py::test_the_report_has_no_secrets
- statement: >-
    | exports of peers, allocated addresses | `--state-dir`, readable by its owner only | learn service names,
    and change what is served after a restart |
  tests:
    - tests/unit/state/test_directory.py::test_the_directory_is_private_and_created_with_its_parents
    - tests/unit/state/test_journal.py::test_the_file_is_for_its_owner_only
- statement: >-
    | the snapshot of imports | the ConfigMap `peerd-imports` in the system namespace, or `--snapshot-dir` |
    learn service names. With write access, the attacker can give a new Pod wrong imports until the peer syncs,
    but only such imports as the peer itself could send |
  tests:
    - tests/unit/publish/test_import_snapshots.py::test_forged_resources_get_the_checks_and_quotas_of_fresh_ones
    - tests/unit/publish/test_import_snapshots.py::test_imports_are_restored_only_if_the_link_would_accept_their_sender
    - tests/unit/publish/test_import_snapshots.py::test_the_peer_must_confirm_everything_that_came_from_a_snapshot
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
    | | | *machine*: an account that a WorkloadEntry names, in a Namespace with the label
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
    | `--peer-addr`, mutual TLS 1.3 | a control plane whose certificate names an accepted account. You set
    that account in `--peer-service-account` or on an istio-remote Gateway | *peer* | read exported services,
    segments and peer information |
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
    | | every process of this host or Pod, and every user who may forward a port of the Pod; off with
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
    *loopback* | read the same data as ztunnels and istioctl, but get no certificates |
  tests:
    - tests/unit/cli/test_config.py::test_loopback_addresses_may_be_plaintext
    - tests/unit/identity/test_certificate_service.py::test_a_caller_without_an_identity_gets_no_certificate
- statement: >-
    Everything else is refused. [peerd/identity/authorisation.py](peerd/identity/authorisation.py) has the
    only table of these permissions.
  tests:
    - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
- statement: >-
    A token is valid if this cluster signed it, it has not expired, and its audience is one of
    `--token-audiences`.
  tests:
    - tests/unit/identity/test_tokens.py::test_an_invalid_claim_is_named
    - tests/unit/identity/test_tokens.py::test_tokens_of_other_issuers_are_refused
- statement: >-
    peerd makes tokens only for the accounts of machines. Its own [token](#a-stolen-token-of-peerd) can do
    more.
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
    Sidecars and other containers of the same Pod are loopback callers. With `hostNetwork`, every process on
    the node is a loopback caller.
  untested: says what is not protected
- statement: >-
    A request that a proxy forwards needs a token, even over loopback.
  tests:
    - tests/unit/identity/test_access.py::test_a_proxy_in_our_pod_does_not_open_the_page_to_others
    - tests/unit/identity/test_access.py::test_everybody_else_needs_a_token
- statement: >-
    Over loopback, a page of another site cannot read `/debug` through your browser. A request without a token
    must use the host name `localhost` or `127.0.0.1`. It must also come from peerd's own page, or from an
    address that you typed.
  tests:
    - tests/unit/identity/test_access.py::test_a_foreign_host_name_is_refused
    - tests/unit/identity/test_access.py::test_a_request_by_a_page_of_another_site_is_refused
    - tests/unit/identity/test_access.py::test_a_typed_address_and_our_own_links_are_answered
- statement: >-
    When peerd refuses a control plane, the error names the identity and issuer that the control plane
    presented. The error does not reveal which identities and issuers peerd accepts.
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
    A Pod of the requested account runs on the same node.
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    The requested identity is in our own trust domain.
  tests:
    - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
- statement: >-
    So a stolen ztunnel token gives access only to the identities on one node. A compromised node can use the
    identities of all its Pods: nothing outside the node can prevent that.
  untested: says what is not protected
- statement: >-
    peerd takes only the public key from a certificate request. The caller must prove that it has the private
    key.
  tests:
    - tests/unit/identity/test_certificate_signer.py::test_nothing_of_the_request_but_its_key_is_taken
    - tests/unit/identity/test_certificate_signer.py::test_a_bad_request_is_refused_with_its_reason
- statement: >-
    A certificate is never a CA. It is valid for 24 hours by default. A Pod can ask for up to 90 days.
  tests:
    - tests/unit/identity/test_certificate_signer.py::test_lifetime_follows_the_request
    - tests/unit/identity/test_certificate_signer.py::test_more_than_ninety_days_are_refused
    - tests/unit/identity/test_certificate_signer.py::test_every_chain_passes_ztunnel_and_openssl
- statement: >-
    A machine, or any other caller whose token belongs to no Pod, gets one day at most, unless you set
    `--long-certificates=all`.
  tests:
    - tests/unit/identity/test_certificate_service.py::test_a_token_without_a_pod_buys_a_day_unless_the_operator_allows_more
- statement: >-
    A certificate for an account other than the caller's is valid for one day at most.
  tests:
    - tests/unit/identity/test_certificate_service.py::test_a_certificate_for_another_lives_a_day_at_most
- statement: >-
    peerd does not revoke certificates itself. List a stolen certificate or CA in the `ca-crl.pem` of every
    cluster. Gateways then refuse its callers, and peerd refuses it on `--peer-addr`, on `--gateway-addr` and
    at the peers that it dials.
  tests:
    - tests/integration/test_ended_trust.py::test_links_end_in_both_directions_and_stay_refused
    - tests/integration/test_ended_trust.py::test_without_an_api_server_the_list_of_the_ca_reaches_a_connected_gateway
- statement: >-
    Open links to peers and open streams of gateways end within seconds when the far end's certificate
    expires, is revoked, or loses its root. ztunnels and machines show a token instead of a certificate. They
    must show it again after at most 34 minutes.
  tests:
    - tests/integration/test_ended_trust.py::test_links_end_in_both_directions_and_stay_refused
    - tests/integration/test_ended_trust.py::test_a_link_is_made_again_without_an_error_when_its_certificate_expires
    - tests/integration/test_ended_trust.py::test_a_gateway_loses_its_stream_and_is_served_again_with_a_new_certificate
    - tests/unit/transport/test_ztunnel_port.py::test_a_connection_past_its_age_is_ended_after_its_grace
- statement: >-
    **This is not protected.** Tunnels that are open through a gateway continue. The services of a refused
    peer stay until the peer expires, or until you delete its link.
  untested: it says what is not protected
- statement: >-
    A user with write access to one namespace cannot affect other namespaces. Whatever the user writes,
    clients in other namespaces reach the same endpoints under the same policies. The data that peers receive
    about those namespaces does not change either.
  tests:
    - tests/unit/derive/test_tenants.py::test_nothing_that_a_tenant_writes_changes_what_others_have
- statement: >-
    Gateways of the classes `istio-remote` and `istio-eastwest` have an effect only in the system namespace
    and in the namespaces that an operator lists (`--trusted-gateway-namespaces`, `--gateway-namespaces`). In
    any other namespace, the Gateway's status names the setting that you must change.
  tests:
    - tests/unit/derive/test_gateway_trust.py::test_a_tenants_gateway_does_nothing_and_says_which_setting_it_needs
    - tests/unit/publish/test_status_publisher.py::test_a_gateway_in_a_tenants_namespace_says_which_setting_it_needs
- statement: >-
    If a ServiceEntry names another namespace's host or somebody else's address, the entry applies only to its
    own namespace. Such addresses include those of other owners' Pods and VMs, of nodes, and of other
    clusters' gateways.
  tests:
    - tests/unit/derive/test_claims.py::test_an_entry_with_a_host_or_address_of_others_serves_only_its_own_namespace
- statement: >-
    A ztunnel that cannot limit an entry to a namespace [does not get that
    entry](docs/operations.md#older-ztunnels). Neither does a ztunnel that reports no version.
    `--assume-ztunnel-features` turns this protection off. ztunnels before 1.24 are not protected against the
    addresses in a tenant's EndpointSlice.
  tests:
    - tests/unit/xds/test_older_ztunnel.py::test_a_ztunnel_gets_nothing_that_it_would_misread
    - tests/unit/xds/test_older_ztunnel.py::test_assumed_features_are_sent_to_every_ztunnel
    - tests/e2e/test_real_older_ztunnel.py::test_a_tenant_cannot_capture_an_address_through_an_older_ztunnel
- statement: >-
    If a WorkloadEntry or an endpoint uses another owner's address, callers reach that entry or endpoint only
    through the services that it belongs to.
  tests:
    - tests/unit/derive/test_claims.py::test_a_workload_with_an_address_of_others_is_only_reached_through_services
- statement: >-
    A ServiceEntry cannot capture a waypoint's requests. peerd looks up a waypoint's address only among
    Services, whose addresses Kubernetes assigns.
  tests:
    - tests/unit/derive/test_claims.py::test_a_service_entry_at_a_waypoints_address_gets_none_of_its_requests
- statement: >-
    The commands take a Pod for peerd only in the namespace that peerd's ClusterRoleBinding or
    `--system-namespace` names, or else in `istio-system`. They also ignore a tenant's copies of ztunnel,
    istiod, istio-cni, gateways and machines.
  tests:
    - tests/unit/operate/test_namespaces.py::test_peerd_is_in_istio_system_unless_an_administrator_says_otherwise
    - tests/unit/operate/test_namespaces.py::test_the_binding_of_the_chart_or_of_kustomize_names_the_namespace
    - tests/unit/operate/test_namespaces.py::test_checks_leave_out_a_tenants_copy_of_anything_that_they_find_by_label_or_name
    - tests/unit/operate/test_namespaces.py::test_only_a_namespace_that_allows_machines_has_any
- statement: >-
    A tenant can copy a generated object, but the copy cannot set addresses or takeovers for services of other
    namespaces.
  tests:
    - tests/unit/publish/test_generated_entries.py::test_a_copy_of_our_object_cannot_record_addresses_or_takeovers_of_others
- statement: >-
    A WorkloadEntry lets a [machine](docs/machines.md) read addresses only if its Namespace allows machines.
    Only a user who may change the Namespace can allow machines.
  tests:
    - tests/unit/identity/test_machines.py::test_an_entry_counts_only_where_an_operator_allows_machines
    - tests/unit/derive/test_outside.py::test_a_workload_entry_changes_nothing_where_no_operator_allows_machines
- statement: >-
    Host names and addresses outside the cluster belong to the oldest entry that names them, as in Istio. To
    restrict every ServiceEntry to its own namespace, set `serviceEntryVisibility` in the mesh configuration.
    `exportTo` has no effect on ztunnels. An unused alias, or an unused name in the segment's domain, goes to
    the first tenant that claims it.
  tests:
    - tests/unit/derive/test_export_to.py::test_an_export_to_that_differs_from_what_ztunnels_do_is_reported
- statement: >-
    A mistake in a file or in an inventory's answer does not delete a policy, if peerd can [recognise the
    mistake](docs/operations.md#objects-from-a-directory). The last good policy stays.
  tests:
    - tests/unit/sources/test_slips.py::test_a_slip_keeps_the_last_good_policy_and_blocks_the_next_start
    - tests/unit/sources/test_slips.py::test_an_incomplete_answer_of_a_feed_deletes_nothing_and_blocks_a_start
- statement: >-
    After a start, peerd serves no ztunnel while it cannot read input that may hold a policy, unless
    `--wait-for-policies=off` is set.
  tests:
    - tests/integration/test_unreadable_policies.py::test_peerd_is_ready_only_when_the_input_is_corrected
- statement: >-
    No ztunnel enforces a dry-run policy, or ignores the `serviceAccounts` of a policy, because it is too old.
  tests:
    - tests/unit/xds/test_older_ztunnel.py::test_a_ztunnel_gets_nothing_that_it_would_misread
    - tests/unit/xds/test_older_ztunnel.py::test_service_accounts_are_repeated_as_principals
- statement: >-
    A DENY for `cluster.local/…` also refuses callers of our own trust domain. An ALLOW admits them only if
    `trustDomainAliases` lists `cluster.local`. While a peer has that trust domain, the name means only the
    peer.
  tests:
    - tests/unit/derive/test_trust_domains.py::test_cluster_local_refuses_callers_of_our_trust_domain
    - tests/unit/derive/test_trust_domains.py::test_cluster_local_admits_callers_only_if_it_is_an_alias
    - tests/unit/derive/test_trust_domains.py::test_cluster_local_is_no_alias_while_a_peer_has_it
- statement: >-
    Each control plane verifies the certificate of the other one: its root, its trust domain, its namespace
    and its account. Certificates of workloads and gateways are refused.
  tests:
    - tests/integration/test_peer_identity.py::test_the_dialler_refuses_a_server_with_an_unexpected_identity
    - tests/integration/test_peer_identity.py::test_a_client_that_is_no_peer_is_refused_by_the_server
- statement: >-
    A root is trusted only for its configured trust domains.
  tests:
    - tests/integration/test_peer_identity.py::test_a_root_is_trusted_only_for_its_own_trust_domain
- statement: >-
    Every handshake verifies the whole certificate chain, so the removal of a root applies at once.
  tests:
    - tests/unit/transport/test_tls.py::test_a_session_is_not_resumed_past_a_removed_root
- statement: >-
    If you pin an issuer, or delete the only link that admits an identity, the open streams that are no longer
    admitted end.
  tests:
    - tests/unit/peering/test_serve_peers.py::test_an_edit_of_a_link_ends_the_streams_that_it_no_longer_admits
- statement: >-
    peerd never forwards one peer's exports to another peer.
  tests:
    - tests/unit/derive/test_global_services.py::test_nothing_imported_is_exported_again
- statement: >-
    A peer cannot name hosts of our system namespace. A peer can take over the name of a local Service only if
    that Service, its Namespace or the peer's Gateway allows it.
  tests:
    - tests/unit/peering/test_validation.py::test_the_system_namespace_is_never_imported_into
    - tests/unit/derive/test_global_services.py::test_an_exporter_cannot_take_over_a_local_name
- statement: >-
    A peer names services as `<name>.<namespace>.<domain>`, with no dots in the name or the namespace. The
    domain must be `mesh.internal`, the domain of a Segment in our system namespace, or a domain listed on the
    peer's Gateway.
  tests:
    - tests/unit/peering/test_validation.py::test_names_are_single_labels
    - tests/unit/derive/test_segments.py::test_a_peers_domain_counts_only_if_this_cluster_lists_it
- statement: >-
    A peer gets an alias only if the alias matches a template of our own Segment and is not in use in our
    cluster.
  tests:
    - tests/unit/derive/test_aliases.py::test_a_peers_alias_is_accepted_only_if_one_of_our_templates_can_make_it
    - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
- statement: >-
    A peer can export only identities of its own trust domain.
  tests:
    - tests/unit/derive/test_global_services.py::test_identities_outside_the_peers_trust_domain_are_refused
- statement: >-
    The creation time that a peer reports for a service affects only the names that this peer exports.
  tests:
    - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
    - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
- statement: >-
    A peer cannot claim an address of our Pods, Services, gateways or nodes. It also cannot claim an address
    of an older ServiceEntry or WorkloadEntry, or of a peer whose Gateway is older.
  tests:
    - tests/unit/derive/test_peers_claims.py::test_a_peers_workload_cannot_have_an_address_of_this_cluster
    - tests/unit/derive/test_outdated_links.py::test_a_peer_cannot_announce_addresses_of_this_cluster
    - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
- statement: >-
    peerd limits the number and size of the resources that a peer may send.
  tests:
    - tests/unit/peering/test_imports.py::test_one_resource_too_many_is_refused_and_an_update_of_a_held_one_is_not
    - tests/unit/peering/test_imports.py::test_a_resource_too_large_is_refused_and_counted
- statement: >-
    A new connection can replace the existing connection of a peer's replica only if the certificates of both
    connections have the same issuer.
  tests:
    - tests/integration/test_peering.py::test_an_instance_is_not_displaced_by_a_certificate_of_another_issuer
- statement: >-
    A peer does not receive services of scope `segment` if our own link to that peer places it in another
    segment.
  tests:
    - tests/integration/test_peering.py::test_a_peer_cannot_see_another_segment_by_claiming_it
- statement: >-
    An [automatic link](docs/peering.md#automatic-links) leads only to clusters that match `linking-allow` by
    id, trust domain and issuer.
  tests:
    - tests/unit/peering/test_linking.py::test_clusters_outside_the_allow_list_are_not_linked
- statement: >-
    A member gains nothing by lying about other clusters, because it only announces an address to dial. The
    program that answers there must have a certificate of the announced trust domain and issuer, and must
    identify itself as the announced cluster.
  tests:
    - tests/simulation/test_linked.py::test_members_link_to_each_other_and_to_no_others
    - tests/unit/linking/test_linker.py::test_a_link_requires_the_announced_issuer
    - tests/unit/peering/test_peer_acceptance.py::test_an_automatic_link_adds_a_control_plane_only_once_that_one_has_answered_there
- statement: >-
    peerd accepts each issuer for only one cluster, unless `linking-allow` names that issuer. So a member
    cannot invent clusters and answer for them.
  tests:
    - tests/unit/peering/test_linking.py::test_a_member_cannot_invent_clusters_under_its_own_ca
    - tests/simulation/test_linked.py::test_a_lying_member_is_noticed
- statement: >-
    When a cluster connects, it announces its own address. This replaces any address that other members
    announced for it.
  tests:
    - tests/unit/peering/test_linking.py::test_a_false_address_is_corrected_when_the_cluster_connects
- statement: >-
    An automatic link carries no traffic until its cluster has answered. After that, its addresses and network
    rank like those that any peer announces: below our own, and below those in links that you wrote.
  tests:
    - tests/unit/derive/test_automatic_links.py::test_a_link_whose_cluster_never_answered_changes_nothing
    - tests/unit/derive/test_automatic_links.py::test_a_member_does_not_become_the_gateway_of_our_network_or_of_a_written_links
    - tests/unit/derive/test_automatic_links.py::test_a_member_cannot_claim_the_address_of_a_written_link
    - tests/unit/linking/test_linker.py::test_a_link_gets_its_hbone_listener_only_when_its_cluster_has_answered
- statement: >-
    A member that has answered keeps its id until its link expires. Another CA gets the link only if it
    answers at the link's own address, or if `linking-allow` names it. The reports of other members alone
    never change such a link.
  tests:
    - tests/unit/peering/test_linking.py::test_another_ca_cannot_take_or_remove_the_link_of_a_silent_member
    - tests/unit/peering/test_linking.py::test_a_member_gets_another_ca_at_its_address_or_by_the_allow_list_or_after_its_expiry
    - tests/unit/peering/test_linking.py::test_a_reported_address_of_a_silent_member_is_dialled_but_not_written
- statement: >-
    peerd never links automatically to an address of our Pods, Services or nodes. It links automatically to at
    most 1,000 clusters.
  tests:
    - tests/unit/linking/test_linker.py::test_a_peer_cannot_make_peerd_dial_its_own_addresses
    - tests/unit/peering/test_linking.py::test_links_are_limited_and_working_ones_come_first
- statement: >-
    With [shared views](docs/peering.md#the-whole-mesh) a peer sees our links and their last errors, which may
    contain addresses. It also sees how many global names and problems we have. It sees no names of services,
    Pods or objects.
  tests:
    - tests/unit/peering/test_shared_view.py::test_broken_links_come_first_and_the_view_is_limited
- statement: >-
    Our pages show data from other clusters only as plain text of limited length.
  tests:
    - tests/unit/observe/test_mesh.py::test_the_page_shows_links_of_other_clusters_and_escapes_their_text
- statement: >-
    **This is not protected.** With automatic links each accepted control plane learns the ids and addresses
    of all members. In a shared trust domain, a new cluster can take an unused id, unless `linking-allow`
    names an issuer for that id. An istiod does not rank links: it takes every member that has answered for a
    gateway of the network that the member names. A hostile peer can serve wrong endpoints for the services
    that it exports, or stop serving them. It can claim an address that no cluster of the mesh has. It can
    also claim the addresses of peers whose Gateways are newer than its own. If we have no link to a control
    plane, that control plane can claim to be in our segment and read the summaries of the segment's services.
    A control plane can also read these summaries by using another cluster's name, unless that cluster's
    issuer is pinned. If tenants do not trust each other's control planes, pin each peer's issuer and link
    both ways. Alternatively, give each tenant its own trust domain.
  untested: it says what is not protected
- statement: >-
    A gateway admits workloads of accepted trust domains. It verifies each workload against the roots of that
    workload's trust domain.
  tests:
    - tests/integration/test_gateway_refusals.py::test_callers_of_another_root_or_trust_domain_are_refused_by_tls
    - tests/unit/gateway/test_envoy_secrets.py::test_each_trust_domain_is_admitted_under_its_own_roots_alone
- statement: >-
    Callers reach exported services only.
  tests:
    - tests/integration/test_gateway_refusals.py::test_a_service_that_is_not_exported_is_unknown
- statement: >-
    A gateway sees the caller's identity and the called name. It cannot read the traffic, because the inner
    tunnel ends at the Pod.
  tests:
    - tests/integration/test_gateway_refusals.py::test_the_caller_verifies_the_inner_identity
- statement: >-
    The Pod's ztunnel checks the caller's own certificate and applies the authorization policies.
  tests:
    - tests/integration/test_gateway_refusals.py::test_an_inner_tunnel_without_a_certificate_is_refused_by_the_pod
- statement: >-
    Port 15443, if you open it, checks no certificate itself. It leads only to sidecars of exported services,
    and accepts only Istio's mutual TLS. The sidecar checks the certificate.
  tests:
    - tests/e2e/test_gateway_traffic.py::test_mutual_tls_is_passed_on_to_a_sidecar_by_its_sni
- statement: >-
    The ConfigMap with a Gateway's parameters cannot set the gateway's image, command, volumes, account,
    privileges or network, unless `--gateway-parameters=any` is set.
  tests:
    - tests/unit/gateway/test_parameters.py::test_settings_that_reach_beyond_a_gateway_are_refused
- statement: >-
    **This is not protected.** A gateway does not check which workload may call which service: every caller of
    an accepted trust domain reaches the Pod's ztunnel. A caller in another segment can reach a service of
    scope `segment` by guessing its name. In a shared trust domain, another cluster's gateway may have the
    same namespace and account as ours. That gateway can then read the addresses of exported Pods from
    `--gateway-addr`. Keep that port inside the cluster, as the chart's NetworkPolicy does. With
    `--gateway-image` peerd may write Deployments, Services and ServiceAccounts in the gateways' namespaces.
    So any program with peerd's account can run any Pod there.
  untested: says what is not protected
- statement: >-
    By default all clusters share one trust domain, and ztunnel needs that for traffic between clusters. The
    clusters then trust each other's CAs completely:
  untested: says what is not protected
- statement: >-
    An attacker with one cluster's signing key can issue every identity of every cluster. Authorization
    policies name identities, not clusters.
  untested: says what is not protected
- statement: >-
    Two accounts in different clusters have the same identity if their namespace and name are the same.
  untested: says what is not protected
- statement: >-
    Control planes of all clusters have the same identity, too. peerd distinguishes them by the key of the CA
    that issued their certificate.
  untested: says what is not protected
- statement: >-
    If a Gateway pins that key (`peering.peerd.io/issuer-sha256`, as `peerd certs show` prints it), no other
    cluster's CA can make peerd accept an impostor as that Gateway's peer.
  tests:
    - tests/integration/test_peer_identity.py::test_in_a_shared_trust_domain_the_pinned_issuer_tells_clusters_apart
- statement: >-
    The pin does not protect traffic: another cluster's CA can still issue any workload's identity. If that
    risk is too high, give each cluster its own trust domain. Control planes then verify each other against
    each other's roots. Traffic between clusters works only where ztunnel can verify the identities.
  untested: says what is not protected
- statement: >-
    Treat the token of peerd's account like the CA's key. The table shows what the chart's roles allow, and
    how to take each right away.
  untested: advice
- statement: >-
    | read the mesh's objects, write status and Events | always | read every Pod, with the values of its
    environment variables, and every Service, Node and policy; write false conditions |
  tests:
    - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
- statement: >-
    | write ServiceEntries, and next to an istiod WorkloadEntries | always | redirect the mesh's traffic, in
    every namespace |
  tests:
    - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
- statement: >-
    | read the Secrets `cacerts` and `istio-ca-secret`, write the ConfigMaps with the roots | unless `mode` is
    `beside` | take the CA's key; make workloads trust another root |
  tests:
    - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
- statement: >-
    | create Secrets in the system namespace | while there is no CA, or if helm cannot see it; not with
    `rights.createCaSecret: never` or in mode `beside` | get a token of any account there, by creating a token
    Secret under a name that peerd may read |
  tests:
    - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
- statement: >-
    | list Secrets in the system namespace | with `rights.listSecrets: true` | read all of them |
  tests:
    - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
- statement: >-
    | write Deployments, Services and ServiceAccounts in the system namespace and in `gateways.namespaces` |
    unless `gateways.create` is `false` | run any Pod there, and so read every Secret and use every account of
    these namespaces |
  tests:
    - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
- statement: >-
    | write Gateways in the same namespaces | if `settings` has the key `linking` | link this cluster to any
    control plane that it trusts |
  tests:
    - tests/integration/test_linking.py::test_a_cluster_that_links_to_us_is_linked_back_until_it_leaves
- statement: >-
    | make tokens for a machine's account | by `peerd machine add` | act as that machine |
  untested: it follows from the statement about the tokens of machines
- statement: >-
    The right to create Secrets goes away with the first `helm upgrade` after the CA exists. With kustomize,
    remove that rule from `manifests/base/role.yaml` yourself.
  tests:
    - tests/integration/test_charts.py::test_peerd_may_create_no_secret_once_there_is_a_ca
- statement: >-
    Everything that can grow has a limit. [peerd/limits.py](peerd/limits.py) gives the reason for each limit,
    and a metric counts how often it is reached.
  tests:
    - tests/unit/test_limits.py::test_limit_is_used_and_tested
- statement: >-
    A caller must authenticate before it gets a stream slot or a place in a queue.
  tests:
    - tests/unit/xds/test_ads.py::test_an_unauthorized_caller_takes_no_place_from_others
    - tests/unit/identity/test_certificate_service.py::test_an_unauthenticated_caller_takes_no_place_in_the_queue
- statement: >-
    A request is refused as soon as it announces a length above the limit for its method and role. Only
    ztunnels, machines, gateways and peers may send large requests, and only in their subscriptions.
  tests:
    - tests/integration/test_request_sizes.py::test_a_large_request_is_refused_before_it_is_sent
    - tests/integration/test_request_sizes.py::test_a_large_subscription_of_an_account_without_rights_is_refused_with_the_real_reason
    - tests/integration/test_request_sizes.py::test_a_peers_heartbeat_must_be_small
- statement: >-
    Unfinished requests have a budget for each caller and for each port. All accounts without rights in one
    namespace are one caller. Large requests wait for their memory.
  tests:
    - tests/unit/transport/test_budgets.py::test_a_caller_has_one_budget_for_all_its_connections_and_addresses
    - tests/unit/transport/test_budgets.py::test_callers_who_never_authenticate_share_the_budget_of_the_server
    - tests/unit/transport/test_budgets.py::test_large_requests_beyond_the_budget_wait_and_all_arrive
- statement: >-
    A connection is closed 20 s after its handshake, unless a caller with rights has used it.
  tests:
    - tests/unit/transport/test_budgets.py::test_a_connection_stays_only_if_a_caller_with_rights_uses_it
    - tests/integration/test_request_sizes.py::test_a_tenants_token_does_not_keep_a_connection_open
- statement: >-
    When a port is full, the address that holds the most loses a connection. So silent or slow connections
    cannot fail the kubelet's probes.
  tests:
    - tests/unit/observe/test_http_floods.py::test_a_probe_is_answered_in_the_middle_of_a_flood
    - tests/unit/observe/test_http_floods.py::test_a_flood_does_not_push_out_a_slow_probe_from_another_address
- statement: >-
    TLS handshakes have a rate, and addresses take turns. No address is blocked, because peers arrive from the
    gateway's address together with any flood through the gateway. They wait in one line with that flood.
  tests:
    - tests/unit/transport/test_handshakes.py::test_handshakes_have_a_rate_and_addresses_take_turns
    - tests/unit/transport/test_handshakes.py::test_a_peer_connects_and_stays_during_a_flood_from_its_own_address
- statement: >-
    Failed handshakes and refused callers are logged with their address, at most 20 lines a second of each
    kind.
  tests:
    - tests/unit/transport/test_handshakes.py::test_failed_handshakes_are_logged_with_their_address_and_only_a_few
    - tests/unit/transport/test_handshakes.py::test_many_addresses_together_cannot_flood_the_log
- statement: >-
    One reader serves manifests, cards, descriptions, ConfigMaps and kubeconfigs. It refuses deep nesting, and
    aliases that expand too far, before it builds those values.
  tests:
    - tests/unit/model/test_document_limits.py::test_deep_nesting_is_refused
    - tests/unit/model/test_document_limits.py::test_aliases_that_expand_too_far_are_refused
    - tests/unit/model/test_document_limits.py::test_no_other_code_loads_yaml
- statement: >-
    peerd serves certificate requests round-robin by caller, so a thousand requests from one caller do not
    delay other callers.
  tests:
    - tests/unit/identity/test_fair_queue.py::test_a_frequent_caller_waits_only_behind_its_own_requests
- statement: >-
    When all streams for peers are taken, the CA or certificate that has the most gives one up to a peer that
    has fewer. Peers that have the key of the same CA can still crowd each other out.
  tests:
    - tests/unit/peering/test_serve_peers.py::test_a_peer_that_holds_all_streams_makes_room_for_another
- statement: >-
    When peerd sends tokens to the API server for review, it takes them from each client host in turn.
  tests:
    - tests/unit/identity/test_token_review.py::test_many_bad_tokens_of_one_host_do_not_delay_others
- statement: >-
    An attacker who copies a machine's token can renew it until the machine is removed (`peerd machine
    remove`).
  untested: says what is not protected
- statement: >-
    With `--jwks-file`, the token of a deleted account stays valid until the token expires. Without that
    setting the API server checks tokens, and peerd caches its answer for a minute.
  untested: says what is not protected
- statement: >-
    If a flood through a gateway keeps more handshakes waiting than peerd starts in 8 s (at most 4,000),
    a peer needs several attempts
    to connect. Open links are not affected. A flood can also fill the gateway itself (`gateway_connections`).
    If the gateway faces the internet, admit only your clusters' addresses at its load balancer.
  untested: says what is not protected
- statement: >-
    The number of connections of a caller with rights has no limit of its own. A stolen token of a ztunnel or
    a machine can fill peerd's memory with connections.
  untested: says what is not protected
- statement: >-
    `/debug` on `--http-addr` takes a token over plain HTTP. Keep that address inside the cluster, use a
    port-forward, or read debug types over the xDS port, which is TLS.
  untested: says what is not protected
- statement: >-
    Without `--token-issuer` peerd accepts any issuer that signs with a key from the key set. So set this
    option.
  untested: says what is not protected
- statement: >-
    The signing key is in the process's memory, not in a hardware module. Use an intermediate CA, never the
    root.
  untested: says what is not protected
- statement: >-
    Without a CA of your own, peerd makes a root, and keeps its key in the state directory or in Secret
    `istio-ca-secret`. No other cluster trusts that root.
  untested: says what is not protected
