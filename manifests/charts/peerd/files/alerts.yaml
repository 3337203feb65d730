# Rules for Prometheus, as a PrometheusRule if prometheusRule.create is on. `promtool check rules` reads this file.
#
# Every replica dials every peer, so a peer is lost when no replica is connected. `by (cluster, ...)` keeps clusters
# apart where one Prometheus has the metrics of several. The rules use metric names that end in _total, because
# an istiod in the same cluster has the same metrics without that suffix.
groups:
  - name: peerd
    rules:
      - alert: PeerdDown
        expr: max by (cluster) (peerd_ready) == 0 or absent(peerd_ready)
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica of peerd is ready
          description: >-
            For 5 minutes no replica of peerd was ready, or Prometheus could not read its metrics. ztunnels go on with
            what they have. They learn of no new Pod or change, and get no new certificates. The east-west gateway
            misses new Pods, so a rollout here ends the calls from other clusters.
          runbook_url: docs/reference/checks.md#pods

      - alert: PeerdPeerDown
        expr: |-
          max by (cluster, gateway) (
            peerd_peer_state_since and ignoring (state) peerd_peer_state{state=~"connecting|stale"}
          )
          unless max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
          unless max by (cluster, gateway) (max_over_time(peerd_peer_lossy[2m])) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The peer of Gateway {{ $labels.gateway }} is not connected
          description: >-
            No replica of peerd is connected to the peer of Gateway {{ $labels.gateway }}, at least since
            {{ $value | humanizeTimestamp }}. Its services stay, and requests to them work if its gateway does. Changes
            in that cluster do not arrive.
          runbook_url: docs/reference/checks.md#peers

      - alert: PeerdPeerGatewayOutdated
        expr: |-
          max by (cluster, gateway) (peerd_peer_data_plane) == 1
          and max by (cluster, gateway) (peerd_peer_state{state="stale"})
          unless max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
          unless max by (cluster, gateway) (max_over_time(peerd_peer_lossy[2m])) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The peer of Gateway {{ $labels.gateway }} gets calls while its peerd is silent
          description: >-
            Without its peerd, that cluster's east-west gateway misses new Pods. Pause rollouts there, because
            calls to a Service fail once its Pods have been replaced.
          runbook_url: docs/reference/guarantees.md#what-an-event-costs

      - alert: PeerdPeerStale
        expr: |-
          max by (cluster, gateway) (
            peerd_peer_state_since and ignoring (state) peerd_peer_state{state="stale"}
          )
          unless max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The peer of Gateway {{ $labels.gateway }} has been silent for 15 minutes
          description: >-
            The peer of Gateway {{ $labels.gateway }} has sent no heartbeat since {{ $value | humanizeTimestamp }}. Its
            services stay until they expire. Requests still go to it while its gateway answers.
          runbook_url: docs/reference/checks.md#peers

      - alert: PeerdPeerExpired
        expr: |-
          max by (cluster, gateway) (
            peerd_peer_state_since and ignoring (state) peerd_peer_state{state="expired"}
          )
          unless max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
        labels: {severity: critical}
        annotations:
          summary: The services of the peer of Gateway {{ $labels.gateway }} were removed
          description: >-
            The peer of Gateway {{ $labels.gateway }} was silent for too long. Its services were removed at
            {{ $value | humanizeTimestamp }}. Names that this or another cluster serves still work. The next connection
            brings the others back.
          runbook_url: docs/reference/checks.md#peers

      - alert: PeerdPeerRefused
        expr: |-
          max by (cluster, gateway) (
            peerd_peer_state_since and ignoring (state) peerd_peer_state{state="refused"}
          )
          unless max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The peer of Gateway {{ $labels.gateway }} and this cluster refuse each other
          description: >-
            Since {{ $value | humanizeTimestamp }} the peer of Gateway {{ $labels.gateway }} refuses peerd, or peerd
            refuses the peer. Condition PeerConnected of the Gateway says why. Services that were imported before stay
            until they expire.
          runbook_url: docs/reference/checks.md#peers

      - alert: PeerdDataPlaneUnreachable
        expr: |-
          max by (cluster, gateway) (peerd_peer_data_plane) == 0
          and max by (cluster, gateway) (peerd_peer_state{state=~"live|syncing"})
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Requests cannot reach the peer of Gateway {{ $labels.gateway }}
          description: >-
            For 5 minutes the east-west gateway of the peer of Gateway {{ $labels.gateway }} has not answered on its port
            for requests, while the control planes are connected. Names that this or another cluster serves still work.
          runbook_url: docs/reference/checks.md#data

      # Heavy loss looks like a cut now and then, which must not restart the delay. It can also break the connection
      # between the peerds, so this alert stands for PeerdPeerDown and PeerdPeerGatewayOutdated.
      - alert: PeerdPathLossy
        expr: max by (cluster, gateway) (max_over_time(peerd_peer_lossy[2m])) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The path to the peer of Gateway {{ $labels.gateway }} loses packets
          description: >-
            Calls on it are slow or fail. They leave the peer only if other clusters have enough Pods.
            `peerd status` shows the loss, and the names whose calls stay.
          runbook_url: docs/platform/bad-networks.md#lost-packets

      - alert: PeerdCallsFail
        expr: max by (cluster, gateway) (peerd_peer_failing_names) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Calls to the peer of Gateway {{ $labels.gateway }} have no other path
          description: >-
            The peer of Gateway {{ $labels.gateway }} cannot be reached, and no working cluster serves {{ $value }} of its
            global names. `peerd multicluster check` lists them.
          runbook_url: docs/reference/checks.md#calls

      # PeerdCallsFail stands for all names behind a broken peer.
      - alert: PeerdServiceDown
        expr: |-
          min by (cluster, service_namespace, host) (
            peerd_name_trouble_since{state="not-ready"}
            or (peerd_name_trouble_since{state="no-path"} unless on (cluster) (peerd_peer_failing_names > 0))
          )
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Calls to {{ $labels.host }} fail
          description: The name has Pods, but none is ready and reachable. `peerd status` names the cause.
          runbook_url: docs/reference/checks.md#calls

      - alert: PeerdServiceHasNoPods
        expr: min by (cluster, service_namespace, host) (peerd_name_trouble_since{state="no-endpoints"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: No cluster has a Pod for {{ $labels.host }}
          description: Its calls fail. If it is scaled to zero on purpose, silence this alert for that host.
          runbook_url: docs/reference/checks.md#calls

      - alert: PeerdAddressDrift
        expr: max by (cluster, gateway) (peerd_peer_address_drift) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Gateway {{ $labels.gateway }} has an outdated address
          description: >-
            For 10 minutes Gateway {{ $labels.gateway }} has named an address or port that its peer does not have any
            more. peerd uses the new one. Next to an istiod that serves the ztunnels, only open connections go on.
          runbook_url: docs/reference/checks.md#drift

      - alert: PeerdNamesWithheld
        expr: max by (cluster, gateway) (peerd_withheld_for_peer) == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Global names wait for the peer of Gateway {{ $labels.gateway }}
          description: >-
            peerd was restarted, and for 10 minutes the peer of Gateway {{ $labels.gateway }} has not connected again.
            ztunnels keep the names that it may serve as they are. Changes of these names do not arrive.
          runbook_url: docs/reference/checks.md#peers

      - alert: PeerdNoWriter
        expr: max by (cluster) (peerd_writes) == 0
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No replica of peerd writes into its cluster
          description: >-
            For 2 minutes no replica of peerd has held the Lease. ztunnels are served. Conditions, Events and generated
            objects stay as they are, and new global names get no address.
          runbook_url: docs/reference/checks.md#writer

      - alert: PeerdRejects
        expr: sum by (cluster, type) (increase(pilot_total_xds_rejects_total[10m])) > 0
        labels: {severity: warning}
        annotations:
          summary: Clients reject resources of peerd
          description: >-
            In the last 10 minutes a ztunnel or gateway rejected resources of type {{ $labels.type }}. It keeps the last
            state that it accepted, and takes all other resources.
          runbook_url: docs/platform/troubleshooting.md#a-ztunnel-is-not-ready-or-its-pods-have-no-certificates

      - alert: PeerdRootMissing
        expr: max by (cluster, member) (peerd_root_missing) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.member }} does not trust a root that is in use
          description: >-
            For 5 minutes cluster {{ $labels.member }} has lacked a root certificate under which another cluster signs.
            New connections between the two fail. Open ones go on.
          runbook_url: docs/reference/checks.md#roots

      - alert: PeerdCertificateEnds
        expr: |-
          min by (cluster) (
            {__name__=~"citadel_server_(cert_chain|root_cert)_expiry_seconds"} and on (instance) peerd_ready
          ) < 14 * 86400
        for: 1h
        labels: {severity: warning}
        annotations: &ends
          summary: The certificate authority of peerd ends in {{ $value | humanizeDuration }}
          description: >-
            The root or the signing certificate of peerd ends in {{ $value | humanizeDuration }}. Everything works until
            then. After that, no connection between Pods does.
          runbook_url: docs/reference/checks.md#certs

      - alert: PeerdCertificateEnds
        expr: |-
          min by (cluster) (
            {__name__=~"citadel_server_(cert_chain|root_cert)_expiry_seconds"} and on (instance) peerd_ready
          ) < 3 * 86400
        for: 1h
        labels: {severity: critical}
        annotations: *ends

      - alert: PeerdNextRootMissing
        expr: max by (cluster, member) (peerd_next_root_missing) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.member }} has not approved the next root
          description: >-
            For an hour this cluster has trusted a new root that cluster {{ $labels.member }} lacks. Everything works
            until a cluster signs under that root.
          runbook_url: docs/reference/checks.md#roots

      - alert: PeerdRootUnused
        expr: max by (cluster) (peerd_roots_unused) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: An old root is still trusted
          description: >-
            No linked cluster needs it any more. Until you remove it, whoever has its key can sign any identity.
          runbook_url: docs/reference/checks.md#roots

      - alert: PeerdCaNotRenewed
        expr: max by (cluster) (peerd_ca_ends_soon) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A certificate authority of this cluster is overdue for renewal
          description: >-
            It has less than 30 days and less than a fifth of its lifetime left. Everything works until it ends.
            After that, no new connection does.
          runbook_url: docs/reference/checks.md#certs

      - alert: PeerdMirrorNotRead
        expr: max by (cluster, peer) (peerd_mirror_taken) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: An istiod does not read the mirror of {{ $labels.peer }}
          description: >-
            For 5 minutes an istiod has not read cluster {{ $labels.peer }} from peerd. Its proxies have no endpoints
            of that cluster, or old ones, and do not fail over.
          runbook_url: docs/reference/checks.md#mirrors

      # A healthy mesh reaches the limits that only delay work or shorten a report.
      - alert: PeerdLimit
        expr: |-
          sum by (cluster, limit) (increase(
            peerd_limit_hits_total{limit!~"merge_window|slice|new_services_seconds|reweighted_services|unfinished_peer_changes|returning_names|renewed_names|status_rewrites|fault_rewrites|slow_probes_seconds|prompt_statuses|first_status_seconds|kube_writes|object_writes|events|events_per_object|probes|probed_addresses|measured_paths|connection_renewals|probed_peers|probed_services|gateway_probes|probe_connections|token_reviews_at_once|peer_dials|peer_syncs|peer_probes|peer_changes|peer_round|peer_frame_bytes|snapshot_pause|shared_traffic_pause|handshake_rate|large_request_bytes|caller_request_bytes|first_answer_bytes|response_bytes|status_names|status_message_characters|view_neighbours|changes|change_names"}[5m]
          )) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: peerd reaches its limit {{ $labels.limit }} all the time
          description: >-
            For 10 minutes limit {{ $labels.limit }} has refused or cut something. Only the peer, client or object
            that reaches it is affected.
          runbook_url: docs/reference/limits.md#limits-of-peerd

      - alert: PeerdMemoryNearLimit
        expr: |-
          ceil(2 / 1048576 * max by (cluster) (
            peerd_memory_limit_bytes and ignoring (code, severity) peerd_problems{code="MemoryNearLimit"}
          ))
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: peerd has reached 80 % of its memory limit
          description: >-
            All replicas hold the same data, so they may be killed together. Choose a larger `size` in the chart
            peerd, or set resources.limits.memory={{ $value }}Mi along with the requests.
          runbook_url: docs/platform/sizing.md#peerd

      - alert: PeerdProblems
        expr: max by (cluster) (peerd_diagnostics{severity="error"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Some objects have errors that peerd reports
          description: >-
            Errors in objects that peerd has reported for 15 minutes: {{ $value }}. Other objects are not affected.
            `/debug/diagnostics` names code, object, field and fix.
          runbook_url: docs/platform/troubleshooting.md#an-object-has-no-effect

      # The chart's PodMonitor gives the metrics of a gateway's Envoy the label peerd_gateway.
      - alert: PeerdGatewayDown
        expr: max by (cluster, peerd_gateway) (up{peerd_gateway!=""}) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: No replica of gateway {{ $labels.peerd_gateway }} answers Prometheus
          description: Unless only its metrics are blocked, other clusters can neither call this one nor reach its peerd.
          runbook_url: docs/platform/gateway-alerts.md#no-replica-answers

      - alert: PeerdGatewayRefusesConnections
        expr: |-
          sum by (cluster, peerd_gateway, limit) (
            label_replace(rate(envoy_listener_downstream_global_cx_overflow{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_connections", "", "")
            or label_replace(rate(envoy_listener_downstream_cx_overload_reject{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_full", "", "")
            or label_replace(rate(envoy_http_downstream_rq_overload_close{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_full", "", "")
            or label_replace(rate(envoy_envoy_overload_actions_reset_high_memory_stream_count{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_stalled", "", "")
            or label_replace(rate(envoy_cluster_upstream_rq_pending_overflow{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_tunnels", "", "")
            or label_replace(rate(envoy_cluster_upstream_rq_active_overflow{peerd_gateway!=""}[2m]) > 0, "limit", "gateway_tunnels", "", "")
          )
        for: 3m
        labels: {severity: critical}
        annotations:
          summary: Gateway {{ $labels.peerd_gateway }} is at its limit {{ $labels.limit }}
          description: It refuses or resets connections of other clusters. Give it more replicas or memory.
          runbook_url: docs/platform/gateway-alerts.md#the-gateway-is-at-a-limit

      # Scanners and the checks of load balancers show no certificate, so they do not count.
      - alert: PeerdGatewayRefusesCertificates
        expr: |-
          sum by (cluster, peerd_gateway) (
            rate(envoy_listener_ssl_fail_verify_error{peerd_gateway!=""}[5m])
            + rate(envoy_listener_ssl_fail_verify_san{peerd_gateway!=""}[5m])
          ) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Gateway {{ $labels.peerd_gateway }} refuses the certificates of callers
          description: They have expired, or have a root or a trust domain that this cluster does not accept.
          runbook_url: docs/platform/gateway-alerts.md#certificates-are-refused

      # A name without a ready Pod also gets 503, but has no failed connection. PeerdServiceDown tells of that.
      - alert: PeerdGatewayCannotReachPods
        expr: |-
          sum by (cluster, peerd_gateway, envoy_cluster_name) (
            rate(envoy_cluster_upstream_rq_xx{peerd_gateway!="",envoy_cluster_name=~".+_[0-9]+",envoy_response_code_class="5"}[2m])
          )
          / sum by (cluster, peerd_gateway, envoy_cluster_name) (rate(envoy_cluster_upstream_rq_xx{peerd_gateway!=""}[2m])) > 0.05
          and sum by (cluster, peerd_gateway, envoy_cluster_name) (
            rate(envoy_cluster_upstream_cx_connect_fail{peerd_gateway!=""}[2m])
          ) > 0
        for: 3m
        labels: {severity: warning}
        annotations:
          summary: Gateway {{ $labels.peerd_gateway }} cannot connect to the Pods of {{ $labels.envoy_cluster_name }}
          description: >-
            {{ $value | humanizePercentage }} of the new tunnels from other clusters fail, because ready Pods refuse
            the connection or do not answer.
          runbook_url: docs/platform/gateway-alerts.md#pods-refuse-connections

      - alert: PeerdGatewayNearLimit
        expr: |-
          max by (cluster, peerd_gateway, limit) (
            label_replace(envoy_overload_envoy_resource_monitors_fixed_heap_pressure{peerd_gateway!=""} / 45, "limit", "gateway_stalled", "", "")
            or label_replace(sum without (envoy_listener_address) (envoy_listener_downstream_cx_active{peerd_gateway!=""}) / 20000, "limit", "gateway_connections", "", "")
            or label_replace(envoy_cluster_upstream_cx_active{peerd_gateway!=""} / 50000 > 0, "limit", "gateway_tunnels", "", "")
          ) > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Gateway {{ $labels.peerd_gateway }} is near its limit {{ $labels.limit }}
          description: A replica has reached {{ $value | humanizePercentage }} of it. Give the gateway more replicas or memory.
          runbook_url: docs/platform/gateway-alerts.md#the-gateway-is-at-a-limit
