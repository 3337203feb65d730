# `promtool test rules` reads this file (test_alerts.py). In the first group no alert fires, though one of two replicas
# or a short time would be reason enough. In the second one every alert fires.
rule_files: [../../manifests/charts/peerd/files/alerts.yaml]
evaluation_interval: 1m

tests:
  - name: nothing is wrong that lasts
    interval: 1m
    input_series:
      - {series: 'peerd_mirror_taken{peer="east"}', values: 1x22 0x3 1x94}
      - {series: 'peerd_roots_unused{instance="a"}', values: 0x120}
      - {series: 'peerd_ca_ends_soon{instance="a"}', values: 0x120}
      # Replica a is ready, writes, and is connected. Replica b is not.
      - {series: 'peerd_ready{instance="a"}', values: 1x120}
      - {series: 'peerd_ready{instance="b"}', values: 0x120}
      - {series: 'peerd_writes{instance="a"}', values: 1x120}
      - {series: 'peerd_writes{instance="b"}', values: 0x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/west",state="live"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="b",gateway="mesh/west",state="stale"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/north",state="live"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="b",gateway="mesh/north",state="expired"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/south",state="syncing"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="b",gateway="mesh/south",state="refused"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/here",state="self"}', values: 1x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/west"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="b",gateway="mesh/west"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="b",gateway="mesh/north"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="b",gateway="mesh/south"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/here"}', values: 60x120}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/west"}', values: 1x120}
      - {series: 'peerd_peer_data_plane{instance="b",gateway="mesh/west"}', values: 0x120}
      - {series: 'peerd_peer_failing_names{instance="a",gateway="mesh/west"}', values: 0x120}
      - {series: 'peerd_peer_address_drift{instance="a",gateway="mesh/west"}', values: 0x20 1x5 0x95}
      - {series: 'peerd_root_missing{instance="a",member="west"}', values: _x22 1x3 _x95}
      - {series: 'peerd_withheld_for_peer{instance="a",gateway="mesh/west"}', values: 1x5 _x115}
      - {series: 'pilot_total_xds_rejects_total{instance="a",type="wds"}', values: 3x120}
      - {series: 'citadel_server_cert_chain_expiry_seconds{instance="a"}', values: 2592000-60x120}
      - {series: 'citadel_server_root_cert_expiry_seconds{instance="a"}', values: 259200000-60x120}
      # Of an istiod in the same cluster.
      - {series: 'citadel_server_cert_chain_expiry_seconds{instance="istiod"}', values: 3600x120}
      - {series: 'peerd_limit_hits_total{instance="a",limit="peer_objects"}', values: 0x20 50x100}
      - {series: 'peerd_diagnostics{instance="a",severity="error"}', values: 0x20 1x5 0x95}
      - {series: 'peerd_diagnostics{instance="a",severity="warning"}', values: 4x120}
    alert_rule_test:
      - {alertname: PeerdDown, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdDown, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdPeerDown, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdPeerDown, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdPeerStale, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdPeerStale, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdPeerExpired, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdPeerExpired, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdPeerRefused, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdPeerRefused, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdDataPlaneUnreachable, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdDataPlaneUnreachable, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdCallsFail, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdCallsFail, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdAddressDrift, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdAddressDrift, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdRootMissing, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdRootMissing, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdNamesWithheld, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdNamesWithheld, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdNoWriter, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdNoWriter, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdRejects, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdRejects, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdCertificateEnds, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdCertificateEnds, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdNextRootMissing, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdRootUnused, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdCaNotRenewed, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdMirrorNotRead, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdLimit, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdLimit, eval_time: 2h, exp_alerts: []}
      - {alertname: PeerdProblems, eval_time: 26m, exp_alerts: []}
      - {alertname: PeerdProblems, eval_time: 2h, exp_alerts: []}

  - name: everything is wrong
    interval: 1m
    input_series:
      - {series: 'peerd_next_root_missing{member="east"}', values: 1x120}
      - {series: 'peerd_roots_unused{instance="a"}', values: 1x120}
      - {series: 'peerd_ca_ends_soon{instance="a"}', values: 1x120}
      - {series: 'peerd_mirror_taken{peer="east"}', values: 0x120}
      - {series: 'peerd_ready{instance="a"}', values: 0x120}
      - {series: 'peerd_writes{instance="a"}', values: 0x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/west",state="connecting"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/north",state="stale"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/south",state="expired"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/islands",state="refused"}', values: 1x120}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/east",state="live"}', values: 1x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/west"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/north"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/south"}', values: 60x120}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/islands"}', values: 60x120}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/east"}', values: 0x120}
      - {series: 'peerd_peer_failing_names{instance="a",gateway="mesh/east"}', values: 3x120}
      - {series: 'peerd_peer_address_drift{instance="a",gateway="mesh/east"}', values: 1x120}
      - {series: 'peerd_root_missing{instance="a",member="east"}', values: 1x120}
      - {series: 'peerd_withheld_for_peer{instance="a",gateway="mesh/west"}', values: 1x120}
      - {series: 'pilot_total_xds_rejects_total{instance="a",type="wds"}', values: 0x115 1x5}
      - {series: 'citadel_server_cert_chain_expiry_seconds{instance="a"}', values: 180000-60x120}
      - {series: 'peerd_limit_hits_total{instance="a",limit="peer_objects"}', values: 0+50x120}
      - {series: 'peerd_diagnostics{instance="a",severity="error"}', values: 2x120}
    alert_rule_test:
      - alertname: PeerdDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No replica of peerd is ready
              description: >-
                For 5 minutes no replica of peerd was ready, or Prometheus could not read its metrics. ztunnels go on
                with what they have. They learn of no new Pod or change, and get no new certificates. The east-west
                gateway misses new Pods, so a rollout here ends the calls from other clusters.
              runbook_url: docs/reference/checks.md#pods
      - alertname: PeerdPeerDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/north, severity: warning}
            exp_annotations:
              summary: The peer of Gateway mesh/north is not connected
              description: >-
                No replica of peerd is connected to the peer of Gateway mesh/north, at least since 1970-01-01 00:01:00
                +0000 UTC. Its services stay, and requests to them work if its gateway does. Changes in that cluster
                do not arrive.
              runbook_url: docs/reference/checks.md#peers
          - exp_labels: {gateway: mesh/west, severity: warning}
            exp_annotations:
              summary: The peer of Gateway mesh/west is not connected
              description: >-
                No replica of peerd is connected to the peer of Gateway mesh/west, at least since 1970-01-01 00:01:00
                +0000 UTC. Its services stay, and requests to them work if its gateway does. Changes in that cluster
                do not arrive.
              runbook_url: docs/reference/checks.md#peers
      - alertname: PeerdPeerStale
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/north, severity: critical}
            exp_annotations:
              summary: The peer of Gateway mesh/north has been silent for 15 minutes
              description: >-
                The peer of Gateway mesh/north has sent no heartbeat since 1970-01-01 00:01:00 +0000 UTC. Its services
                stay until they expire. Requests still go to it while its gateway answers.
              runbook_url: docs/reference/checks.md#peers
      - alertname: PeerdPeerExpired
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/south, severity: critical}
            exp_annotations:
              summary: The services of the peer of Gateway mesh/south were removed
              description: >-
                The peer of Gateway mesh/south was silent for too long. Its services were removed at 1970-01-01
                00:01:00 +0000 UTC. Names that this or another cluster serves still work. The next connection brings
                the others back.
              runbook_url: docs/reference/checks.md#peers
      - alertname: PeerdPeerRefused
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/islands, severity: warning}
            exp_annotations:
              summary: The peer of Gateway mesh/islands and this cluster refuse each other
              description: >-
                Since 1970-01-01 00:01:00 +0000 UTC the peer of Gateway mesh/islands refuses peerd, or peerd refuses
                the peer. Condition PeerConnected of the Gateway says why. Services that were imported before stay
                until they expire.
              runbook_url: docs/reference/checks.md#peers
      - alertname: PeerdDataPlaneUnreachable
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/east, severity: critical}
            exp_annotations:
              summary: Requests cannot reach the peer of Gateway mesh/east
              description: >-
                For 5 minutes the east-west gateway of the peer of Gateway mesh/east has not answered on its port for
                requests, while the control planes are connected. Names that this or another cluster serves still
                work.
              runbook_url: docs/reference/checks.md#data
      - alertname: PeerdCallsFail
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/east, severity: critical}
            exp_annotations:
              summary: Calls to the peer of Gateway mesh/east have no other path
              description: >-
                The peer of Gateway mesh/east cannot be reached, and no working cluster serves 3 of its global names.
                `peerd multicluster check` lists them.
              runbook_url: docs/reference/checks.md#calls
      - alertname: PeerdAddressDrift
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/east, severity: warning}
            exp_annotations:
              summary: Gateway mesh/east has an outdated address
              description: >-
                For 10 minutes Gateway mesh/east has named an address or port that its peer does not have any more.
                peerd uses the new one. Next to an istiod that serves the ztunnels, only open connections go on.
              runbook_url: docs/reference/checks.md#drift
      - alertname: PeerdNextRootMissing
        eval_time: 2h
        exp_alerts:
          - exp_labels: {member: east, severity: warning}
            exp_annotations:
              summary: Cluster east has not approved the next root
              description: >-
                For an hour this cluster has trusted a new root that cluster east lacks. Everything works
                until a cluster signs under that root.
              runbook_url: docs/reference/checks.md#roots
      - alertname: PeerdRootUnused
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: An old root is still trusted
              description: >-
                No linked cluster needs it any more. Until you remove it, whoever has its key can sign any identity.
              runbook_url: docs/reference/checks.md#roots
      - alertname: PeerdCaNotRenewed
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: A certificate authority of this cluster is overdue for renewal
              description: >-
                It has less than 30 days and less than a fifth of its lifetime left. Everything works until it ends.
                After that, no new connection does.
              runbook_url: docs/reference/checks.md#certs
      - alertname: PeerdMirrorNotRead
        eval_time: 2h
        exp_alerts:
          - exp_labels: {peer: east, severity: critical}
            exp_annotations:
              summary: An istiod does not read the mirror of east
              description: >-
                For 5 minutes an istiod has not read cluster east from peerd. Its proxies have no endpoints
                of that cluster, or old ones, and do not fail over.
              runbook_url: docs/reference/checks.md#mirrors
      - alertname: PeerdRootMissing
        eval_time: 2h
        exp_alerts:
          - exp_labels: {member: east, severity: critical}
            exp_annotations:
              summary: Cluster east does not trust a root that is in use
              description: >-
                For 5 minutes cluster east has lacked a root certificate under which another cluster signs. New
                connections between the two fail. Open ones go on.
              runbook_url: docs/reference/checks.md#roots
      - alertname: PeerdNamesWithheld
        eval_time: 2h
        exp_alerts:
          - exp_labels: {gateway: mesh/west, severity: warning}
            exp_annotations:
              summary: Global names wait for the peer of Gateway mesh/west
              description: >-
                peerd was restarted, and for 10 minutes the peer of Gateway mesh/west has not connected again.
                ztunnels keep the names that it may serve as they are. Changes of these names do not arrive.
              runbook_url: docs/reference/checks.md#peers
      - alertname: PeerdNoWriter
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No replica of peerd writes into its cluster
              description: >-
                For 2 minutes no replica of peerd has held the Lease. ztunnels are served. Conditions, Events and
                generated objects stay as they are, and new global names get no address.
              runbook_url: docs/reference/checks.md#writer
      - alertname: PeerdRejects
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning, type: wds}
            exp_annotations:
              summary: Clients reject resources of peerd
              description: >-
                In the last 10 minutes a ztunnel or gateway rejected resources of type wds. It keeps the last state
                that it accepted, and takes all other resources.
              runbook_url: docs/platform/troubleshooting.md#a-ztunnel-is-not-ready-or-its-pods-have-no-certificates
      - alertname: PeerdCertificateEnds
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The certificate authority of peerd ends in 2d 0h 0m 0s
              description: >-
                The root or the signing certificate of peerd ends in 2d 0h 0m 0s. Everything works until then. After
                that, no connection between Pods does.
              runbook_url: docs/reference/checks.md#certs
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The certificate authority of peerd ends in 2d 0h 0m 0s
              description: >-
                The root or the signing certificate of peerd ends in 2d 0h 0m 0s. Everything works until then. After
                that, no connection between Pods does.
              runbook_url: docs/reference/checks.md#certs
      - alertname: PeerdLimit
        eval_time: 2h
        exp_alerts:
          - exp_labels: {limit: peer_objects, severity: warning}
            exp_annotations:
              summary: peerd reaches its limit peer_objects all the time
              description: >-
                For 10 minutes limit peer_objects has refused or cut something. Only the peer, client or
                object that reaches it is affected.
              runbook_url: docs/reference/limits.md#limits-of-peerd
      - alertname: PeerdProblems
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: Some objects have errors that peerd reports
              description: >-
                Errors in objects that peerd has reported for 15 minutes: 2. Other objects are not affected.
                `/debug/diagnostics` names code, object, field and fix.
              runbook_url: docs/platform/troubleshooting.md#an-object-has-no-effect

  - name: Prometheus reads metrics of no replica
    interval: 1m
    input_series: [{series: 'peerd_ready{instance="a"}', values: 1x10}]
    alert_rule_test:
      - alertname: PeerdDown
        eval_time: 2h
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No replica of peerd is ready
              description: >-
                For 5 minutes no replica of peerd was ready, or Prometheus could not read its metrics. ztunnels go on
                with what they have. They learn of no new Pod or change, and get no new certificates. The east-west
                gateway misses new Pods, so a rollout here ends the calls from other clusters.
              runbook_url: docs/reference/checks.md#pods

  - name: only west gets calls while its peerd is silent
    interval: 1m
    input_series:
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/west",state="stale"}', values: 1x10}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/west"}', values: 1x10}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/north",state="stale"}', values: 1x10}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/north"}', values: 0x10}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/south",state="stale"}', values: 1x10}
      - {series: 'peerd_peer_state{instance="b",gateway="mesh/south",state="live"}', values: 1x10}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/south"}', values: 1x10}
    alert_rule_test:
      - {alertname: PeerdPeerGatewayOutdated, eval_time: 1m, exp_alerts: []}
      - alertname: PeerdPeerGatewayOutdated
        eval_time: 3m
        exp_alerts:
          - exp_labels: {gateway: mesh/west, severity: warning}
            exp_annotations:
              summary: The peer of Gateway mesh/west gets calls while its peerd is silent
              description: >-
                Without its peerd, that cluster's east-west gateway misses new Pods. Pause rollouts there, because
                calls to a Service fail once its Pods have been replaced.
              runbook_url: docs/reference/guarantees.md#what-an-event-costs

  - name: only a name that stays without endpoints has an alert, and pacing has none
    interval: 1m
    input_series:
      - {series: 'peerd_name_trouble_since{cluster="east",host="db",state="not-ready"}', values: 60x30}
      - {series: 'peerd_name_trouble_since{cluster="east",host="guarded",state="no-path"}', values: 60x30}
      - {series: 'peerd_name_trouble_since{cluster="east",host="batch",state="no-endpoints"}', values: 60x30}
      - {series: 'peerd_name_trouble_since{cluster="east",host="search",state="moved"}', values: 60x30}
      - {series: 'peerd_name_trouble_since{cluster="east",host="first",state="not-ready"}', values: _ 60 stale}
      - {series: 'peerd_name_trouble_since{cluster="east",host="second",state="not-ready"}', values: _ _ 120 stale}
      - {series: 'peerd_peer_failing_names{cluster="east",gateway="mesh/west"}', values: 0x30}
      - {series: 'peerd_name_trouble_since{cluster="north",host="far",state="no-path"}', values: 60x30}
      - {series: 'peerd_peer_failing_names{cluster="north",gateway="mesh/west"}', values: 1x30}
      - {series: 'peerd_limit_hits_total{limit="snapshot_pause"}', values: 0+2x30}
      - {series: 'peerd_limit_hits_total{limit="probed_services"}', values: 0+60x30}
    alert_rule_test:
      - {alertname: PeerdLimit, eval_time: 30m, exp_alerts: []}
      - {alertname: PeerdServiceDown, eval_time: 0m, exp_alerts: []}
      - {alertname: PeerdServiceHasNoPods, eval_time: 1m, exp_alerts: []}
      - alertname: PeerdServiceDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: east, host: db, severity: critical}
            exp_annotations:
              summary: Calls to db fail
              description: The name has Pods, but none is ready and reachable. `peerd status` names the cause.
              runbook_url: docs/reference/checks.md#calls
          - exp_labels: {cluster: east, host: guarded, severity: critical}
            exp_annotations:
              summary: Calls to guarded fail
              description: The name has Pods, but none is ready and reachable. `peerd status` names the cause.
              runbook_url: docs/reference/checks.md#calls
      - alertname: PeerdServiceHasNoPods
        eval_time: 2m
        exp_alerts:
          - exp_labels: {cluster: east, host: batch, severity: warning}
            exp_annotations:
              summary: No cluster has a Pod for batch
              description: Its calls fail. If it is scaled to zero on purpose, silence this alert for that host.
              runbook_url: docs/reference/checks.md#calls

  - name: one replica nears its memory limit
    interval: 1m
    input_series:
      - {series: 'peerd_memory_limit_bytes{cluster="east",instance="a"}', values: 805306368x20}
      - {series: 'peerd_memory_limit_bytes{cluster="east",instance="b"}', values: 1610612736x20}
      - {series: 'peerd_problems{cluster="east",instance="a",code="MemoryNearLimit",severity="warning"}', values: _x10 1x10}
      - {series: 'peerd_problems{cluster="east",instance="b",code="NotReady",severity="warning"}', values: 1x20}
    alert_rule_test:
      - {alertname: PeerdMemoryNearLimit, eval_time: 9m, exp_alerts: []}
      - alertname: PeerdMemoryNearLimit
        eval_time: 16m
        exp_alerts:
          - exp_labels: {cluster: east, severity: warning}
            exp_annotations:
              summary: peerd has reached 80 % of its memory limit
              description: >-
                All replicas hold the same data, so they may be killed together. Choose a larger `size` in the chart
                peerd, or set resources.limits.memory=1536Mi along with the requests.
              runbook_url: docs/platform/sizing.md#peerd

  - name: lasting loss has one alert, even if the path seems cut at times and the peerds lose each other
    interval: 1m
    input_series:
      - {series: 'peerd_ready', values: 1x14}
      - {series: 'peerd_peer_lossy{instance="a",gateway="mesh/west"}', values: 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1}
      - {series: 'peerd_peer_lossy{instance="b",gateway="mesh/west"}', values: 0x14}
      - {series: 'peerd_peer_data_plane{instance="a",gateway="mesh/west"}', values: 1 1 1 0 1 1 1 0 1 1 1 0 1 1 1}
      - {series: 'peerd_peer_data_plane{instance="b",gateway="mesh/west"}', values: 0x14}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/west",state="live"}', values: 1x6 stale}
      - {series: 'peerd_peer_state{instance="a",gateway="mesh/west",state="stale"}', values: _x7 1x7}
      - {series: 'peerd_peer_state_since{instance="a",gateway="mesh/west"}', values: 60x14}
      - {series: 'peerd_name_trouble_since{host="db",state="lossy"}', values: 60x14}
      - {series: 'peerd_limit_hits_total{limit="measured_paths"}', values: 0+60x14}
      - {series: 'peerd_limit_hits_total{limit="connection_renewals"}', values: 0+1x14}
      - {series: 'peerd_peer_lossy{instance="a",gateway="mesh/brief"}', values: 1 1 0x12}
    promql_expr_test:
      - expr: count by (alertname, gateway) (max_over_time(ALERTS{alertstate="firing"}[15m]))
        eval_time: 14m
        exp_samples: [{labels: '{alertname="PeerdPathLossy",gateway="mesh/west"}', value: 1}]
    alert_rule_test:
      - {alertname: PeerdPathLossy, eval_time: 4m, exp_alerts: []}
      - alertname: PeerdPathLossy
        eval_time: 5m
        exp_alerts:
          - exp_labels: {gateway: mesh/west, severity: critical}
            exp_annotations:
              summary: The path to the peer of Gateway mesh/west loses packets
              description: >-
                Calls on it are slow or fail. They leave the peer only if other clusters have enough Pods.
                `peerd status` shows the loss, and the names whose calls stay.
              runbook_url: docs/platform/bad-networks.md#lost-packets

  - name: only a gateway's lasting troubles have alerts, and not those of Istio's Envoys
    interval: 1m
    input_series:
      - {series: 'up{peerd_gateway="mesh/bad"}', values: 0x20}
      - {series: 'envoy_cluster_upstream_rq_active_overflow{peerd_gateway="mesh/bad",envoy_cluster_name="web_shop_svc_cluster_local_80"}', values: 0+9x20}
      - {series: 'envoy_listener_ssl_fail_verify_error{peerd_gateway="mesh/bad"}', values: 0+1x20}
      - {series: 'envoy_listener_ssl_fail_verify_san{peerd_gateway="mesh/bad"}', values: 0x20}
      - {series: 'envoy_cluster_upstream_rq_xx{peerd_gateway="mesh/bad",envoy_cluster_name="web_shop_svc_cluster_local_80",envoy_response_code_class="5"}', values: 0+10x20}
      - {series: 'envoy_cluster_upstream_rq_xx{peerd_gateway="mesh/bad",envoy_cluster_name="web_shop_svc_cluster_local_80",envoy_response_code_class="2"}', values: 0+30x20}
      - {series: 'envoy_cluster_upstream_cx_connect_fail{peerd_gateway="mesh/bad",envoy_cluster_name="web_shop_svc_cluster_local_80"}', values: 0+40x20}
      - {series: 'envoy_listener_downstream_cx_active{peerd_gateway="mesh/bad",envoy_listener_address="15008"}', values: 16000x20}
      - {series: 'envoy_listener_downstream_cx_active{peerd_gateway="mesh/bad",envoy_listener_address="15012"}', values: 2000x20}
      # One replica is down, one burst is refused, retries hide a bad Pod, and a Service is scaled to zero.
      - {series: 'up{peerd_gateway="mesh/good",instance="a"}', values: 0x20}
      - {series: 'up{peerd_gateway="mesh/good",instance="b"}', values: 1x20}
      - {series: 'envoy_listener_downstream_global_cx_overflow{peerd_gateway="mesh/good"}', values: 0x11 500x9}
      - {series: 'envoy_cluster_upstream_rq_xx{peerd_gateway="mesh/good",envoy_cluster_name="web_shop_svc_cluster_local_80",envoy_response_code_class="5"}', values: 0+1x20}
      - {series: 'envoy_cluster_upstream_rq_xx{peerd_gateway="mesh/good",envoy_cluster_name="web_shop_svc_cluster_local_80",envoy_response_code_class="2"}', values: 0+99x20}
      - {series: 'envoy_cluster_upstream_cx_connect_fail{peerd_gateway="mesh/good",envoy_cluster_name="web_shop_svc_cluster_local_80"}', values: 0+40x20}
      - {series: 'envoy_cluster_upstream_rq_xx{peerd_gateway="mesh/good",envoy_cluster_name="idle_shop_svc_cluster_local_80",envoy_response_code_class="5"}', values: 0+9x20}
      - {series: 'envoy_cluster_upstream_cx_connect_fail{peerd_gateway="mesh/good",envoy_cluster_name="idle_shop_svc_cluster_local_80"}', values: 0x20}
      - {series: 'envoy_overload_envoy_resource_monitors_fixed_heap_pressure{peerd_gateway="mesh/good"}', values: 36x20}
      - {series: 'envoy_cluster_upstream_rq_active_overflow{pod="waypoint"}', values: 0+9x20}
    alert_rule_test:
      - {alertname: PeerdGatewayDown, eval_time: 2m, exp_alerts: []}
      - {alertname: PeerdGatewayRefusesConnections, eval_time: 2m, exp_alerts: []}
      - {alertname: PeerdGatewayRefusesCertificates, eval_time: 2m, exp_alerts: []}
      - {alertname: PeerdGatewayCannotReachPods, eval_time: 2m, exp_alerts: []}
      - {alertname: PeerdGatewayNearLimit, eval_time: 2m, exp_alerts: []}
      - alertname: PeerdGatewayDown
        eval_time: 14m
        exp_alerts:
          - exp_labels: {peerd_gateway: mesh/bad, severity: critical}
            exp_annotations:
              summary: No replica of gateway mesh/bad answers Prometheus
              description: Unless only its metrics are blocked, other clusters can neither call this one nor reach its peerd.
              runbook_url: docs/platform/gateway-alerts.md#no-replica-answers
      - alertname: PeerdGatewayRefusesConnections
        eval_time: 14m
        exp_alerts:
          - exp_labels: {peerd_gateway: mesh/bad, limit: gateway_tunnels, severity: critical}
            exp_annotations:
              summary: Gateway mesh/bad is at its limit gateway_tunnels
              description: It refuses or resets connections of other clusters. Give it more replicas or memory.
              runbook_url: docs/platform/gateway-alerts.md#the-gateway-is-at-a-limit
      - alertname: PeerdGatewayRefusesCertificates
        eval_time: 14m
        exp_alerts:
          - exp_labels: {peerd_gateway: mesh/bad, severity: warning}
            exp_annotations:
              summary: Gateway mesh/bad refuses the certificates of callers
              description: They have expired, or have a root or a trust domain that this cluster does not accept.
              runbook_url: docs/platform/gateway-alerts.md#certificates-are-refused
      - alertname: PeerdGatewayCannotReachPods
        eval_time: 14m
        exp_alerts:
          - exp_labels: {peerd_gateway: mesh/bad, envoy_cluster_name: web_shop_svc_cluster_local_80, severity: warning}
            exp_annotations:
              summary: Gateway mesh/bad cannot connect to the Pods of web_shop_svc_cluster_local_80
              description: 25% of the new tunnels from other clusters fail, because ready Pods refuse the connection or do not answer.
              runbook_url: docs/platform/gateway-alerts.md#pods-refuse-connections
      - alertname: PeerdGatewayNearLimit
        eval_time: 14m
        exp_alerts:
          - exp_labels: {peerd_gateway: mesh/bad, limit: gateway_connections, severity: warning}
            exp_annotations:
              summary: Gateway mesh/bad is near its limit gateway_connections
              description: A replica has reached 90% of it. Give the gateway more replicas or memory.
              runbook_url: docs/platform/gateway-alerts.md#the-gateway-is-at-a-limit
