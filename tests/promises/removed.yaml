# Names of the last release that were removed on purpose, by reason and by their kind in names.json.
# A name may go only if users gain, and the changelog has the upgrade step. A problem's code may go when the
# problem cannot occur any more. test_names.py prints the lines to add. Empty this table after a release.

The modes split, beside and both are gone:
  commands: [peerd install --mode=beside, peerd install --mode=split]
  settings: [mode=beside, mode=both, mode=split]
  problems: [
    AliasWithoutLocalEndpoints, HopBesideIstiod, LinkLacksSidecarPort, NameNotForEnvoys, PolicyMissesCallers,
    PortNeedsName, RemoteEndpointsLeftOut, SidecarsStayInNetwork, SteeringSharesSelector, TakeoverBesideIstiod,
    WaypointByAddress, WaypointsCouldLoop, WaypointsNeedSplit,
  ]

The label istio.io/global=false now keeps a Service local:
  problems: [SharedDespiteLabel]

Only releases before 0.12.0 needed them:
  problems: [PinCannotFollow, RoutesNotCompared]

The setting steering was a second name of probe-failover, and suggested weights:
  commands: [peerd serve --steering=]
  settings: [steering=$PEERD_STEERING, steering=off, steering=on]

Calls no longer pass these policies and routes, so other problems say what is closed:
  problems: [CallersJudgedByAddress, DenyRuleNeedsWaypoint, PolicyReadsAddresses, RoutesBypassed, RoutesSkipped]

A peer with node ports now stands by for Envoys, and the condition Routed says so:
  problems: [EnvoysDialOtherPort]

An answer of the API server that is not JSON is reported as WatchFails, before any object is read:
  problems: [NotJson]
