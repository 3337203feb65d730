# The tests that would fail if a statement of SECURITY.md or docs/reference/threat-model.md were untrue,
# or the reason why it needs none.
# Each paragraph, list item and table row there ends with its id, as in <!-- ca-key -->.
# A promise repeats the id of its rule. What "says what is not protected" must stand among the known weaknesses.
# If you change a statement, check its tests.
reporting: advice, or how to report
model-link: a pointer
addon-certificates: says which statements apply
addon-tenants: says which statements apply
addon-policies: says which statements apply
addon-mirrors: says which statements apply
addon-common: says which statements apply
addon-machines:
  - tests/integration/test_machines_with_istiod.py::test_a_machine_gets_no_token_of_another_account
  - tests/integration/test_machines_with_istiod.py::test_remove_prints_the_guides_policies
  - tests/real/joined/test_machines.py::test_the_guides_policies_shut_the_machine_out
  - tests/real/joined/test_machines.py::test_a_removed_machine_loses_its_token_but_istiod_renews_its_certificate
machine-gaps: says what is not protected
addon-others: says which statements apply
served-policies: says which statements apply
token-gaps: says what is not protected
policy-gaps: says what is not protected
hop-gaps: says what is not protected
every-certificate: introduces the next statements
claims-file:
  - tests/unit/test_security_page.py::test_each_statement_is_covered_by_a_test
ca-key:
  - tests/unit/identity/test_ca_bundle.py::test_the_cacerts_layout_is_read
  - tests/unit/identity/test_ca_create.py::test_only_the_owner_can_read_it
root-key:
  - tests/unit/cli/test_certs.py::test_two_clusters_under_one_root
own-key:
  - tests/unit/identity/test_own_certificate.py::test_the_certificate_is_reused_for_half_its_lifetime
  - tests/unit/transport/test_tls.py::test_a_key_is_never_printed
gateway-key:
  - tests/unit/gateway/test_envoy_secrets.py::test_a_file_is_replaced_by_rename_and_readable_by_its_owner_alone
  - tests/unit/gateway/test_companion.py::test_it_is_renewed_at_half_its_life_with_a_new_key
tokens:
  - tests/unit/identity/test_authentication.py::test_a_token_is_in_no_log_line
  - tests/unit/identity/test_token_review.py::test_no_answer_outlives_the_token
source-url:
  - tests/unit/sources/test_secret_urls.py::test_a_faulty_answer_is_reported_without_the_url
  - tests/unit/sources/test_secret_urls.py::test_a_wrong_setting_is_reported_without_the_secrets_of_its_url
  - tests/unit/operate/test_bug_report.py::test_the_report_has_no_secrets
aws-credentials:
  - tests/integration/test_aws.py::test_workloads_come_and_go_and_no_failure_removes_one
state-dir:
  - tests/unit/state/test_directory.py::test_the_directory_is_private_and_created_with_its_parents
  - tests/unit/state/test_journal.py::test_the_file_is_for_its_owner_only
snapshot:
  - tests/unit/publish/test_import_snapshots.py::test_forged_resources_get_the_checks_and_quotas_of_fresh_ones
  - tests/unit/publish/test_import_snapshots.py::test_imports_are_restored_only_if_the_link_would_accept_their_sender
  - tests/unit/publish/test_import_snapshots.py::test_the_peer_must_confirm_everything_that_came_from_a_snapshot
role-ztunnel:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
  - tests/unit/identity/test_certificate_rules.py::test_a_ztunnel_may_request_identities_of_pods_on_its_node
  - tests/unit/transport/test_tls.py::test_tls_1_2_is_refused
role-operator:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
  - tests/unit/identity/test_certificate_service.py::test_the_caller_gets_its_own_identity
role-machine:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
  - tests/unit/identity/test_machines.py::test_only_the_account_that_an_entry_names_is_a_machine
  - tests/unit/identity/test_machines.py::test_a_machine_gets_a_new_token_for_its_own_account
role-workload:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
  - tests/unit/identity/test_certificate_rules.py::test_without_trusted_accounts_every_caller_is_refused
peer-port:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
  - tests/integration/test_peer_identity.py::test_a_client_that_is_no_peer_is_refused_by_the_server
  - tests/unit/peering/test_peer_acceptance.py::test_everybody_else_is_refused_with_the_reason
gateway-port:
  - tests/unit/gateway/test_envoy_xds.py::test_the_port_admits_nobody_else
  - tests/unit/gateway/test_envoy_xds.py::test_each_gateway_is_given_its_own_listeners
  - tests/unit/gateway/test_envoy_xds.py::test_without_a_port_nothing_is_encoded
http-public:
  - tests/unit/observe/test_http.py::test_metrics_need_no_token
http-operator:
  - tests/unit/observe/test_http.py::test_debug_needs_a_token_for_each_path
  - tests/unit/identity/test_access.py::test_a_node_proxy_and_a_workload_are_refused_with_the_reason
http-loopback:
  - tests/unit/identity/test_access.py::test_loopback_needs_no_token_if_the_setting_allows_it
  - tests/integration/test_serve_cli.py::test_debug_needs_no_token_over_loopback
  - tests/integration/test_serve_cli.py::test_debug_is_refused_without_a_token
kiali-port:
  - tests/integration/test_observers.py::test_kiali_and_the_page_have_what_they_need
plaintext-port:
  - tests/unit/cli/test_config.py::test_loopback_addresses_may_be_plaintext
  - tests/unit/identity/test_certificate_service.py::test_a_caller_without_an_identity_gets_no_certificate
default-deny:
  - tests/unit/identity/test_authorisation.py::test_each_identity_may_read_only_its_types
valid-token:
  - tests/unit/identity/test_tokens.py::test_an_invalid_claim_is_named
  - tests/unit/identity/test_tokens.py::test_tokens_of_other_issuers_are_refused
token-creation:
  - tests/unit/operate/test_machines.py::test_peerd_may_renew_the_token_of_this_account_only
  - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
no-keys-served:
  - tests/unit/identity/test_authorisation.py::test_no_caller_may_read_secrets
refusal-text:
  - tests/unit/identity/test_authentication.py::test_a_caller_without_a_valid_token_is_refused
loopback-callers: it describes Kubernetes
forwarded-requests:
  - tests/unit/identity/test_access.py::test_a_proxy_in_our_pod_does_not_open_the_page_to_others
  - tests/unit/identity/test_access.py::test_everybody_else_needs_a_token
cross-site:
  - tests/unit/identity/test_access.py::test_a_foreign_host_name_is_refused
  - tests/unit/identity/test_access.py::test_a_request_by_a_page_of_another_site_is_refused
  - tests/unit/identity/test_access.py::test_a_typed_address_and_our_own_links_are_answered
peer-refusal-text:
  - tests/integration/test_peering.py::test_a_refusal_names_the_presented_identity
impersonation:
  - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
ztunnel-account:
  - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
same-node:
  - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
own-trust-domain:
  - tests/unit/identity/test_certificate_rules.py::test_each_condition_has_its_refusal
stolen-ztunnel-token: says what is not protected
key-possession:
  - tests/unit/identity/test_certificate_signer.py::test_nothing_of_the_request_but_its_key_is_taken
  - tests/unit/identity/test_certificate_signer.py::test_a_bad_request_is_refused_with_its_reason
pod-lifetime:
  - tests/unit/identity/test_certificate_signer.py::test_lifetime_follows_the_request
  - tests/unit/identity/test_certificate_signer.py::test_more_than_ninety_days_are_refused
  - tests/unit/identity/test_certificate_signer.py::test_every_chain_passes_ztunnel_and_openssl
machine-lifetime:
  - tests/unit/identity/test_certificate_service.py::test_a_token_without_a_pod_buys_a_day_unless_the_operator_allows_more
delegated-lifetime:
  - tests/unit/identity/test_certificate_service.py::test_a_certificate_for_another_lives_a_day_at_most
revocation:
  - tests/integration/test_ended_trust.py::test_links_end_in_both_directions_and_stay_refused
  - tests/integration/test_ended_trust.py::test_without_an_api_server_the_list_of_the_ca_reaches_a_connected_gateway
open-streams:
  - tests/integration/test_ended_trust.py::test_links_end_in_both_directions_and_stay_refused
  - tests/integration/test_ended_trust.py::test_a_link_is_made_again_without_an_error_when_its_certificate_expires
  - tests/integration/test_ended_trust.py::test_a_gateway_loses_its_stream_and_is_served_again_with_a_new_certificate
  - tests/unit/transport/test_ztunnel_port.py::test_a_connection_past_its_age_is_ended_after_its_grace
certificate-gaps: says what is not protected
outage-admission:
  - tests/unit/identity/test_token_review.py::test_in_an_outage_admitted_ztunnels_get_back_in_for_twelve_hours
  - tests/unit/identity/test_token_review.py::test_an_outage_does_not_bring_back_a_refused_or_expired_token
  - tests/unit/app/test_outage_tokens.py::test_only_a_ztunnel_whose_pod_exists_gets_back_in
outage-cost: says what is not protected
tenant-isolation:
  - tests/unit/derive/test_tenants.py::test_nothing_that_a_tenant_writes_changes_what_others_have
gateway-namespaces:
  - tests/integration/test_defaults.py::test_istio_eastwest_counts_with_an_approval_or_a_link_that_was_dialled
  - tests/unit/derive/test_gateway_trust.py::test_a_tenants_gateway_does_nothing_and_says_which_setting_it_needs
  - tests/unit/publish/test_status_publisher.py::test_a_gateway_in_a_tenants_namespace_says_which_setting_it_needs
scoped-entries:
  - tests/unit/derive/test_claims.py::test_an_entry_with_a_host_or_address_of_others_serves_only_its_own_namespace
old-ztunnel-entries:
  - tests/unit/xds/test_older_ztunnel.py::test_a_ztunnel_gets_nothing_that_it_would_misread
  - tests/unit/xds/test_older_ztunnel.py::test_assumed_features_are_sent_to_every_ztunnel
  - tests/e2e/test_real_older_ztunnel.py::test_a_tenant_cannot_capture_an_address_through_an_older_ztunnel
foreign-addresses:
  - tests/unit/derive/test_claims.py::test_a_workload_with_an_address_of_others_is_only_reached_through_services
  - tests/unit/derive/test_ownership.py::test_a_slice_may_lead_local_callers_to_a_foreign_pod_but_does_not_change_it
exported-addresses:
  - tests/unit/derive/test_ownership.py::test_the_gateway_leads_to_an_address_of_others_only_with_the_setting_that_status_names
  - tests/unit/derive/test_ownership.py::test_an_address_outside_the_cluster_needs_an_operator
endpoint-removal:
  - tests/unit/derive/test_ownership.py::test_a_written_address_does_not_remove_a_peers_pod_from_its_name
  - tests/unit/derive/test_ownership.py::test_only_a_ready_pod_keeps_its_address_against_a_peers_ready_pod
waypoint-capture:
  - tests/unit/derive/test_claims.py::test_a_service_entry_at_a_waypoints_address_gets_none_of_its_requests
copied-components:
  - tests/unit/operate/test_namespaces.py::test_peerd_is_in_istio_system_unless_an_administrator_says_otherwise
  - tests/unit/operate/test_namespaces.py::test_the_binding_of_the_chart_or_of_kustomize_names_the_namespace
  - tests/unit/operate/test_namespaces.py::test_checks_leave_out_a_tenants_copy_of_anything_that_they_find_by_label_or_name
  - tests/unit/operate/test_namespaces.py::test_only_a_namespace_that_allows_machines_has_any
test-secrets:
  - tests/integration/test_multicluster_test.py::test_a_one_way_link_passes_and_only_the_own_namespace_is_written
  - tests/unit/operate/connectivity/test_program.py::test_orders_are_not_taken_at_the_address_for_calls
copied-objects:
  - tests/unit/publish/test_generated_entries.py::test_a_copy_of_our_object_cannot_record_addresses_or_takeovers_of_others
  - tests/unit/publish/test_generated_entries.py::test_a_copy_does_not_choose_the_address_of_a_name_that_comes_later
  - tests/unit/publish/test_generated_entries.py::test_a_copy_does_not_move_a_name_by_recording_its_address
machine-namespaces:
  - tests/unit/identity/test_machines.py::test_an_entry_counts_only_where_an_operator_allows_machines
  - tests/unit/derive/test_outside.py::test_a_workload_entry_changes_nothing_where_no_operator_allows_machines
inventory-scope:
  - tests/unit/inventories/test_keeper.py::test_an_entry_that_would_take_something_is_refused_and_the_others_work
  - tests/unit/inventories/test_aws_answers.py::test_a_bad_tag_is_named_and_harms_nothing
oldest-entry:
  - tests/unit/derive/test_export_to.py::test_an_export_to_that_differs_from_what_ztunnels_do_is_reported
tenant-gaps: says what is not protected
added-names:
  - tests/unit/derive/test_closed_names.py::test_a_later_policy_closes_the_global_name_until_it_has_the_second_target
  - tests/unit/derive/test_closed_names.py::test_a_rule_that_refuses_only_the_ordinary_name_closes_the_global_one
  - tests/real/with_istiod/test_policies.py::test_each_kind_of_policy_holds_for_each_caller_and_name
remote-fields:
  - tests/conformance/denials/test_denials.py::test_peerd_still_opens_the_ways_that_were_recorded_as_safe
  - tests/real/joined/test_denials.py::test_a_deny_holds_although_a_route_leads_to_another_service
pod-rules:
  - tests/unit/derive/test_pod_rules.py::test_a_difference_has_its_verdict
gateway-consent:
  - tests/unit/derive/test_closed_pods.py::test_only_a_policy_that_means_the_gateway_opens_the_service
remote-waypoint:
  - tests/unit/addon/test_two_waypoints.py::test_only_a_waypoint_with_our_policies_replaces_ours
  - tests/unit/addon/test_two_waypoints.py::test_that_holds_in_mode_standalone_too
  - tests/unit/addon/test_two_waypoints.py::test_our_waypoint_does_not_hide_a_caller_from_the_policy_of_a_peer
past-waypoint:
  - tests/unit/addon/test_rollout_windows.py::test_the_status_gives_an_end_that_no_edit_extends
  - tests/unit/addon/test_owners_rules.py::test_an_authorizer_of_the_same_name_is_another_authorizer
  - tests/integration/test_gateway_audiences.py::test_only_a_listed_waypoint_of_a_listed_cluster_goes_past_ours
  - tests/real/with_istiod/test_addon.py::test_of_two_equal_waypoints_only_the_callers_applies
selected-entries:
  - tests/unit/derive/test_hostile_peer.py::test_in_mode_addon_a_peer_joins_no_service_that_it_does_not_export
mirror-key: it says what an attacker can do
mirror-trust: it describes istiod
mirror-gaps: says what is not protected
mirror-port:
  - tests/unit/addon/mirror_server/test_mirror_api.py::test_only_reading_with_the_token_is_allowed
mirror-reviews:
  - tests/unit/addon/mirror_server/test_mirror_api.py::test_only_reading_with_the_token_is_allowed
mirror-replaced:
  - tests/integration/test_mirrors.py::test_token_and_key_are_replaced_without_a_gap_while_istiod_reads_another_replica
  - tests/unit/addon/mirror_server/test_mirror_api.py::test_a_watch_ends_without_an_error_so_that_istiod_does_not_wait
mirror-owner:
  - tests/unit/addon/test_hostile_link.py::test_a_further_link_takes_nothing_that_is_not_its_own
  - tests/unit/addon/test_mirror_owners.py::test_a_peer_that_claims_the_id_of_a_failed_one_needs_the_same_pin
mirror-namespaces:
  - tests/unit/addon/test_mirror_owners.py::test_an_account_of_a_namespace_that_we_do_not_import_needs_our_consent
mirror-size:
  - tests/unit/addon/test_mirror_limits.py::test_only_the_largest_services_of_a_full_mirror_lose_pods
  - tests/unit/addon/test_mirror_limits.py::test_long_names_and_many_ports_count_as_bytes
rbac-own:
  - tests/integration/test_chart_rights.py::test_the_account_can_do_only_what_the_chosen_features_need
rbac-lease:
  - tests/integration/test_chart_rights.py::test_the_account_can_do_only_what_the_chosen_features_need
rbac-policy:
  - tests/integration/test_chart_rights.py::test_a_webhook_may_add_the_keys_that_peerd_may_not_write
  - tests/integration/test_chart_rights.py::test_the_account_can_do_only_what_the_chosen_features_need
rbac-mirrors:
  - tests/integration/test_chart_rights.py::test_the_account_can_do_only_what_the_chosen_features_need
rbac-detours:
  - tests/integration/test_chart_rights.py::test_the_account_can_do_only_what_the_chosen_features_need
  - tests/real/with_istiod/test_addon.py::test_peerd_may_change_no_service_of_a_user
late-policy:
  - tests/real/with_istiod/test_policies.py::test_a_policy_that_comes_later_closes_the_name
last-good-policy:
  - tests/unit/sources/test_malformed.py::test_malformed_input_keeps_the_last_good_policy_and_blocks_the_next_start
  - tests/unit/sources/test_malformed.py::test_an_incomplete_answer_of_a_feed_deletes_nothing_and_blocks_a_start
wait-for-policies:
  - tests/integration/test_unreadable_policies.py::test_peerd_is_ready_only_when_the_input_is_corrected
old-ztunnel-policies:
  - tests/unit/xds/test_older_ztunnel.py::test_a_ztunnel_gets_nothing_that_it_would_misread
  - tests/unit/xds/test_older_ztunnel.py::test_service_accounts_are_repeated_as_principals
cluster-local-principals:
  - tests/unit/derive/test_trust_domains.py::test_cluster_local_refuses_callers_of_our_trust_domain
  - tests/unit/derive/test_trust_domains.py::test_cluster_local_admits_callers_only_if_it_is_an_alias
  - tests/unit/derive/test_trust_domains.py::test_cluster_local_is_no_alias_while_a_peer_has_it
peer-certificate:
  - tests/integration/test_peer_identity.py::test_the_dialler_refuses_a_server_with_an_unexpected_identity
  - tests/integration/test_peer_identity.py::test_a_client_that_is_no_peer_is_refused_by_the_server
root-scope:
  - tests/integration/test_peer_identity.py::test_a_root_is_trusted_only_for_its_own_trust_domain
whole-chain:
  - tests/unit/transport/test_tls.py::test_a_session_is_not_resumed_past_a_removed_root
ended-admission:
  - tests/unit/peering/test_serve_peers.py::test_an_edit_of_a_link_ends_the_streams_that_it_no_longer_admits
no-transit:
  - tests/unit/derive/test_global_services.py::test_nothing_imported_is_exported_again
takeover:
  - tests/unit/peering/test_validation.py::test_the_system_namespace_is_never_imported_into
  - tests/unit/derive/test_global_services.py::test_an_exporter_cannot_take_over_a_local_name
peer-names:
  - tests/unit/peering/test_validation.py::test_names_are_single_labels
  - tests/unit/derive/test_segments.py::test_a_peers_domain_counts_only_if_this_cluster_lists_it
peer-aliases:
  - tests/unit/derive/test_aliases.py::test_a_peers_alias_is_accepted_only_if_one_of_our_templates_can_make_it
  - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
peer-steering:
  - tests/unit/routing/test_steering.py::test_a_peer_takes_no_calls_from_our_ready_pods
  - tests/unit/routing/test_steering.py::test_our_service_namespace_or_link_may_allow_it
  - tests/unit/routing/test_steering.py::test_a_link_allows_only_its_own_peer
peer-identities:
  - tests/unit/derive/test_global_services.py::test_identities_outside_the_peers_trust_domain_are_refused
peer-creation-time:
  - tests/unit/derive/test_peers_claims.py::test_a_peer_with_an_older_service_gets_no_alias_of_ours
  - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
peer-addresses:
  - tests/unit/derive/test_peers_claims.py::test_a_peers_workload_cannot_have_an_address_of_this_cluster
  - tests/unit/derive/test_outdated_links.py::test_a_peer_cannot_announce_addresses_of_this_cluster
  - tests/unit/derive/test_hostile_peer.py::test_a_peer_changes_nothing_but_the_names_that_it_owns
  - tests/unit/addon/test_mirror_owners.py::test_istiod_gets_no_pod_of_a_peer_at_the_address_of_our_older_entry
peer-syntax:
  - tests/unit/peering/test_syntax.py::test_each_text_is_refused_cut_or_dropped
peer-quotas:
  - tests/unit/peering/test_imports.py::test_one_resource_too_many_is_refused_and_an_update_of_a_held_one_is_not
  - tests/unit/peering/test_imports.py::test_a_resource_too_large_is_refused_and_counted
replaced-connection:
  - tests/integration/test_peering.py::test_an_instance_is_not_displaced_by_a_certificate_of_another_issuer
segment-scope:
  - tests/integration/test_peering.py::test_a_peer_cannot_see_another_segment_by_claiming_it
linking-allow:
  - tests/unit/peering/test_linking.py::test_clusters_outside_the_allow_list_are_not_linked
lying-member:
  - tests/simulation/test_linked.py::test_members_link_to_each_other_and_to_no_others
  - tests/unit/linking/test_linker.py::test_a_link_requires_the_announced_issuer
  - tests/unit/peering/test_peer_acceptance.py::test_an_automatic_link_adds_a_control_plane_only_once_that_one_has_answered_there
one-issuer:
  - tests/unit/peering/test_linking.py::test_a_member_cannot_invent_clusters_under_its_own_ca
  - tests/simulation/test_linked.py::test_a_lying_member_is_noticed
own-announcement:
  - tests/unit/peering/test_linking.py::test_a_false_address_is_corrected_when_the_cluster_connects
unanswered-link:
  - tests/unit/derive/test_automatic_links.py::test_a_link_whose_cluster_never_answered_changes_nothing
  - tests/unit/derive/test_automatic_links.py::test_a_member_does_not_become_the_gateway_of_our_network_or_of_a_written_links
  - tests/unit/derive/test_automatic_links.py::test_a_member_cannot_claim_the_address_of_a_written_link
  - tests/unit/linking/test_linker.py::test_a_link_gets_its_hbone_listener_only_when_its_cluster_has_answered
member-id:
  - tests/unit/peering/test_linking.py::test_another_ca_cannot_take_or_remove_the_link_of_a_silent_member
  - tests/unit/peering/test_linking.py::test_a_member_gets_another_ca_at_its_address_or_by_the_allow_list_or_after_its_expiry
  - tests/unit/peering/test_linking.py::test_a_reported_address_of_a_silent_member_is_dialled_but_not_written
link-addresses:
  - tests/unit/linking/test_linker.py::test_a_peer_cannot_make_peerd_dial_its_own_addresses
  - tests/unit/peering/test_linking.py::test_links_are_limited_and_working_ones_come_first
shared-views:
  - tests/unit/peering/test_shared_view.py::test_broken_links_come_first_and_the_view_is_limited
traffic-totals:
  - tests/unit/peering/test_shared_traffic.py::test_only_totals_by_pair_leave_the_cluster
  - tests/integration/test_shared_traffic.py::test_east_sees_the_calls_from_west_to_north_while_west_shares_its_view
  - tests/unit/observe/test_own_traffic.py::test_totals_are_shared_only_if_the_view_is_and_they_are_counted
peer-flows:
  - tests/unit/peering/test_shared_traffic.py::test_a_peer_is_one_end_of_each_flow_that_it_reports
  - tests/unit/observe/test_flows.py::test_a_peer_can_neither_hide_nor_invent_failures_that_we_count
traffic-sources:
  - tests/unit/observe/test_ztunnel_counters.py::test_only_ready_ztunnels_of_trusted_accounts_are_read
policy-digests:
  - tests/unit/status/test_differences.py::test_no_name_or_text_of_a_policy_is_sent
  - tests/unit/status/test_differences.py::test_only_the_setting_off_withholds_digests
  - tests/unit/status/test_differences.py::test_a_peers_further_allow_changes_nothing_that_is_pushed_or_written
  - tests/unit/peering/test_digests.py::test_unusable_digests_are_dropped
peer-text:
  - tests/unit/observe/test_mesh.py::test_the_page_shows_links_of_other_clusters_and_escapes_their_text
peering-gaps: says what is not protected
gateway-callers:
  - tests/integration/test_gateway_refusals.py::test_callers_of_another_root_or_trust_domain_are_refused_by_tls
  - tests/unit/gateway/test_envoy_secrets.py::test_each_trust_domain_is_admitted_under_its_own_roots_alone
gateway-targets:
  - tests/integration/test_gateway_refusals.py::test_a_service_that_is_not_exported_is_unknown
open-tunnels:
  - tests/e2e/test_gateway_open_tunnels.py::test_a_withdrawn_right_ends_exactly_the_connections_that_had_it
inner-tunnel:
  - tests/integration/test_gateway_refusals.py::test_the_caller_verifies_the_inner_identity
destination-policies:
  - tests/integration/test_gateway_refusals.py::test_an_inner_tunnel_without_a_certificate_is_refused_by_the_pod
sidecar-port:
  - tests/e2e/test_gateway_traffic.py::test_mutual_tls_is_passed_on_to_a_sidecar_by_its_sni
bridge:
  - tests/e2e/test_gateway_bridge.py::test_a_bridge_admits_only_listed_callers_and_leads_only_to_its_namespace
  - tests/unit/derive/test_bridges.py::test_a_bridge_in_doubt_stays_closed_and_the_service_says_why
  - tests/unit/derive/test_bridges.py::test_no_way_over_the_bridge_bypasses_a_waypoint
bridge-policies:
  - tests/unit/derive/test_bridges.py::test_a_bridge_is_closed_while_it_would_let_a_caller_past_a_policy
gateway-parameters:
  - tests/unit/gateway/test_parameters.py::test_settings_that_reach_beyond_a_gateway_are_refused
gateway-gaps: says what is not protected
hop-callers:
  - tests/e2e/test_local_hop.py::test_the_hop_gives_no_caller_a_right_that_it_lacks_without
hop-waypoints:
  - tests/integration/test_hop_of_waypoints.py::test_only_a_known_hop_can_name_a_waypoint_and_only_its_real_caller
  - tests/unit/addon/test_peer_waypoints.py::test_the_hop_leads_no_ztunnel_past_our_policies
subset-narrows:
  - tests/integration/test_gateway_subsets.py::test_a_group_opens_no_way_past_a_waypoint_or_export_to
  - tests/integration/test_gateway_subsets.py::test_only_callers_of_our_own_ca_may_use_an_address
subset-past-waypoint:
  - tests/integration/test_gateway_subsets.py::test_a_group_passes_a_waypoint_without_rules_until_its_first_policy
  - tests/unit/addon/test_subset_failover.py::test_a_waypoints_first_rule_closes_the_way_past_it_before_the_caller_knows
subset-labels:
  - tests/unit/addon/test_subsets.py::test_only_version_and_the_harmless_keys_of_the_owners_subsets_leave_a_cluster
subset-peer-labels:
  - tests/unit/peering/test_pod_groups.py::test_a_peers_label_that_is_invalid_or_configures_istio_is_dropped
  - tests/unit/addon/test_subsets.py::test_no_selector_finds_a_peers_pod_by_the_labels_of_a_subset
subset-egress:
  - tests/integration/test_gateway_subsets.py::test_a_caller_cannot_reach_a_peer_that_its_egress_policy_forbids
  - tests/unit/addon/test_subset_policies.py::test_the_gateway_closes_only_the_forbidden_peer_also_to_a_caller_without_a_route
subset-tenants:
  - tests/unit/gateway/test_subset_addresses.py::test_large_namespaces_leave_addresses_for_another
  - tests/unit/addon/test_subsets.py::test_the_labels_of_one_namespace_take_only_its_share_of_the_gateway
  - tests/conformance/side_effects/test_with_subsets.py::test_another_teams_edit_moves_no_request
  - tests/unit/gateway/test_subset_addresses.py::test_one_peer_cannot_take_all_addresses_of_a_service
hop-old-key:
  - tests/unit/standalone/test_hop.py::test_the_hop_admits_the_recent_keys_of_our_ca
  - tests/unit/gateway/test_controller.py::test_the_service_keeps_an_old_key_of_our_ca_for_a_day_although_peerd_restarts
hop-revocation:
  - tests/e2e/test_local_hop.py::test_the_hop_gives_no_caller_a_right_that_it_lacks_without
export-example:
  - tests/real/test_chosen_clusters.py::test_an_export_to_east_is_closed_to_north
  - tests/integration/test_gateway_audiences.py::test_only_the_key_that_signed_a_certificate_counts
export-audience:
  - tests/unit/peering/test_chosen_exports.py::test_a_peer_gets_exactly_the_exports_that_name_it
cluster-key:
  - tests/integration/test_gateway_audiences.py::test_only_the_key_that_signed_a_certificate_counts
operator-pins:
  - tests/unit/derive/test_audiences.py::test_a_cluster_that_cannot_be_verified_is_left_out_and_the_others_stay
export-names:
  - tests/unit/derive/test_audiences.py::test_every_way_through_the_gateway_has_the_audience
  - tests/unit/derive/test_audiences.py::test_the_names_of_a_cluster_and_of_a_pod_have_the_audience
unpinned-cluster:
  - tests/unit/derive/test_audiences.py::test_a_cluster_that_cannot_be_verified_is_left_out_and_the_others_stay
export-mistake:
  - tests/unit/derive/test_audiences.py::test_a_mistake_exports_to_nobody_and_leaves_the_name_to_our_own_callers
wider-export:
  - tests/e2e/test_real_exports.py::test_an_inner_tunnel_reaches_only_the_pod_that_the_gateway_chose
  - tests/unit/derive/test_audiences.py::test_a_wider_export_with_the_same_waypoint_is_a_way_round
  - tests/unit/derive/test_audiences.py::test_a_cluster_that_the_gateway_may_not_stop_is_named
export-gaps: says what is not protected
linked-clusters:
  - tests/integration/test_linked_clusters.py::test_an_unlinked_cluster_is_refused_and_the_others_keep_their_streams
  - tests/integration/test_linked_clusters.py::test_a_cluster_without_any_link_back_needs_the_operators_word
one-way-example:
  - tests/integration/test_multicluster.py::test_a_one_way_link_holds_although_the_other_cluster_links_back
importers-peer-port:
  - tests/unit/peering/test_chosen_exports.py::test_a_peer_gets_exactly_the_exports_that_name_it
importers-gateway:
  - tests/integration/test_gateway_audiences.py::test_a_cluster_that_may_not_import_cannot_call
one-way-gaps:
  - tests/unit/derive/test_audiences.py::test_a_list_of_importers_closes_the_port_for_sidecars_until_the_operator_opens_it
shared-domain: says what is not protected
shared-signing: says what is not protected
shared-accounts: says what is not protected
shared-control-plane: introduces the next statements
pinned-issuer:
  - tests/integration/test_peer_identity.py::test_in_a_shared_trust_domain_the_pinned_issuer_tells_clusters_apart
succession-key:
  - tests/unit/identity/test_succession.py::test_a_pin_skips_renewals_that_it_missed_and_former_cas_count_for_a_while
pin-follows:
  - tests/unit/identity/test_succession.py::test_no_other_cluster_under_the_root_moves_the_pin
  - tests/unit/identity/test_succession.py::test_a_former_ca_names_no_successor
  - tests/integration/test_renewed_ca.py::test_another_cluster_under_the_root_is_refused_both_ways
pin-stays:
  - tests/integration/test_renewed_ca.py::test_a_restore_drill_leaves_the_pin_with_the_original
revoked-proof:
  - tests/integration/test_renewed_ca.py::test_a_revoked_ca_names_no_successor
  - tests/unit/identity/test_succession.py::test_another_certificate_for_a_revoked_key_proves_nothing
new-pin:
  - tests/unit/operate/test_join_certificates.py::test_pinning_the_first_ca_again_ends_the_one_to_which_the_pin_had_moved
copy-gaps: says what is not protected
pin-gaps: says what is not protected
domains-example:
  - tests/real/test_trust_domains.py::test_all_clusters_call_each_other_and_a_policy_tells_them_apart
placeholders:
  - tests/unit/identity/test_trusted_domains.py::test_only_ztunnels_get_placeholders_and_approved_roots
domain-list:
  - tests/unit/identity/test_trusted_domains.py::test_only_labelled_config_maps_of_the_system_namespace_count
  - tests/unit/derive/test_trust_domains_of_peers.py::test_what_a_peer_announces_does_not_extend_our_list
unlisted-domain:
  - tests/unit/derive/test_trust_domains.py::test_ztunnels_refuse_a_trust_domain_that_is_no_longer_listed
placeholder-owner:
  - tests/unit/identity/test_trusted_domains.py::test_nobody_owns_a_placeholder
placeholder-caller:
  - tests/e2e/test_real_trust_domains.py::test_a_placeholder_does_not_pass_for_a_caller_at_a_waypoint_or_sidecar
placeholder-gateway:
  - tests/integration/test_gateway_refusals.py::test_a_placeholder_does_not_let_a_caller_in
domain-gaps: says what is not protected
roots-example:
  - tests/e2e/test_real_trust_domains.py::test_clusters_without_a_common_root_call_each_other_once_both_approve
root-approval:
  - tests/unit/operate/test_trust.py::test_another_root_must_be_approved_by_its_key
  - tests/unit/operate/test_trust.py::test_a_card_cannot_pass_another_root_for_the_approved_one
card-checks:
  - tests/unit/operate/test_card.py::test_each_field_has_a_syntax
  - tests/unit/operate/test_card_links.py::test_every_command_refuses_a_card_that_takes_what_is_not_its_own
approved-root-scope:
  - tests/unit/identity/test_trusted_domains.py::test_control_planes_accept_a_root_only_for_the_trust_domain_that_it_is_listed_for
  - tests/unit/gateway/test_envoy_secrets.py::test_each_trust_domain_is_admitted_under_its_own_roots_alone
approved-root-gaps: says what is not protected
join-tenants:
  - tests/unit/operate/test_join.py::test_no_tenant_changes_the_plans_or_what_is_trusted
join-roots:
  - tests/unit/operate/test_join.py::test_a_peer_gets_trust_only_for_the_root_that_it_signs_with_and_only_with_consent
  - tests/unit/operate/test_join.py::test_a_script_must_name_each_new_root
join-secrets:
  - tests/unit/operate/test_join.py::test_no_cluster_keeps_a_kubeconfig_or_can_change_the_one_that_returns
join-gaps: says what is not protected
no-signing-key:
  - tests/integration/test_charts.py::test_with_an_external_ca_peerd_has_no_right_on_secrets_or_roots
  - tests/integration/test_external_ca.py::test_peerd_signs_nothing_and_reports_a_ztunnel_that_asks
external-ca-example:
  - tests/integration/test_external_ca.py::test_peerd_waits_for_its_ca_and_outlives_it
  - tests/e2e/test_real_external_ca.py::test_clusters_call_each_other_without_a_key_in_peerd
external-roots:
  - tests/unit/identity/test_external_ca.py::test_damaged_roots_are_reported_and_the_last_good_ones_stay
  - tests/unit/identity/test_external_ca.py::test_a_removed_root_loses_its_trust_at_once
external-ca-gaps: says what is not protected
stolen-token: advice
rbac-read:
  - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
rbac-policies: introduces the next statements
rbac-any:
  - tests/integration/test_stolen_token.py::test_the_policies_admit_what_operators_have_chosen_or_changed
rbac-own-objects:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-gateway-pods:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-gateway-accounts:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-gateway-objects:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-gateway-selectors:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-no-pods:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
rbac-refusals:
  - tests/real/joined/test_least_privilege.py::test_expose_runs_a_second_gateway_and_its_status_tells_of_a_refusal
rbac-entries:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
  - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
rbac-ca:
  - tests/integration/test_rbac.py::test_every_right_is_used_and_nothing_is_refused
rbac-create-secrets:
  - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
rbac-list-secrets:
  - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
rbac-deployments:
  - tests/integration/test_stolen_token.py::test_the_token_starts_only_a_gateway_and_changes_only_its_own_objects
  - tests/integration/test_charts.py::test_the_roles_grant_only_what_the_chosen_features_need
rbac-links:
  - tests/integration/test_linking.py::test_a_cluster_that_links_to_us_is_linked_back_until_it_leaves
rbac-tokens: it follows from the statement about the tokens of machines
rbac-upgrade:
  - tests/integration/test_charts.py::test_peerd_may_create_no_secret_once_there_is_a_ca
limits:
  - tests/unit/test_limits.py::test_each_limit_is_used_and_tested
authenticate-first:
  - tests/unit/xds/test_ads.py::test_an_unauthorized_caller_takes_no_place_from_others
  - tests/unit/identity/test_certificate_service.py::test_an_unauthenticated_caller_takes_no_place_in_the_queue
request-size:
  - tests/integration/test_request_sizes.py::test_a_large_request_is_refused_before_it_is_sent
  - tests/integration/test_request_sizes.py::test_a_large_subscription_of_an_account_without_rights_is_refused_with_the_real_reason
  - tests/integration/test_request_sizes.py::test_a_peers_heartbeat_must_be_small
request-budget:
  - tests/unit/transport/test_budgets.py::test_a_caller_has_one_budget_for_all_its_connections_and_addresses
  - tests/unit/transport/test_budgets.py::test_callers_who_never_authenticate_share_the_budget_of_the_server
  - tests/unit/transport/test_budgets.py::test_large_requests_beyond_the_budget_wait_and_all_arrive
idle-connection:
  - tests/unit/transport/test_budgets.py::test_a_connection_stays_only_if_a_caller_with_rights_uses_it
  - tests/integration/test_request_sizes.py::test_a_tenants_token_does_not_keep_a_connection_open
full-port:
  - tests/unit/observe/test_http_floods.py::test_a_probe_is_answered_in_the_middle_of_a_flood
  - tests/unit/observe/test_http_floods.py::test_a_flood_does_not_push_out_a_slow_probe_from_another_address
handshake-rate:
  - tests/unit/transport/test_handshakes.py::test_handshakes_have_a_rate_and_addresses_take_turns
  - tests/unit/transport/test_handshakes.py::test_a_peer_connects_and_stays_during_a_flood_from_its_own_address
log-rate:
  - tests/unit/addon/mirror_server/test_mirror_api.py::test_a_refused_request_is_logged_with_its_address_and_without_its_token
  - tests/unit/transport/test_handshakes.py::test_failed_handshakes_are_logged_with_their_address_and_only_a_few
  - tests/unit/transport/test_handshakes.py::test_many_addresses_together_cannot_flood_the_log
document-limits:
  - tests/unit/model/test_document_limits.py::test_deep_nesting_is_refused
  - tests/unit/model/test_document_limits.py::test_aliases_that_expand_too_far_are_refused
  - tests/unit/model/test_document_limits.py::test_no_other_code_loads_yaml
fair-signing:
  - tests/unit/identity/test_fair_queue.py::test_a_frequent_caller_waits_only_behind_its_own_requests
fair-streams:
  - tests/unit/peering/test_serve_peers.py::test_a_peer_that_holds_all_streams_makes_room_for_another
fair-reviews:
  - tests/unit/identity/test_token_review.py::test_many_bad_tokens_of_one_host_do_not_delay_others
copied-machine-token: says what is not protected
deleted-account: says what is not protected
gateway-flood: says what is not protected
connection-count: says what is not protected
plain-http: says what is not protected
any-issuer: says what is not protected
subset-egress-gaps: says what is not protected
subset-claims: says what is not protected
key-in-memory: says what is not protected
self-made-root: says what is not protected
