both-ready: '{0}''s gateway and peerd have ready Pods'
calls-moved: the calls, which go to {0}
check-peerd: check that {0}'s peerd runs; see
connected: Connected to {0} via {1}
foreign-ztunnel: if the one in {0} is yours, add its namespace to --system-namespace
gateway-answers: '{0}''s gateway answers; check that {0}''s peerd runs'
gateway-ready: '{0}''s gateway has ready Pods'
imports-kept: the {0} services of {1} are kept until
more-differ: '{0} more services differ'
needs-flag: '{0}: istiod needs {1}'
no-difference: no difference in the policies and waypoints of global services
not-compared-from: not compared from {0}
not-compared-with: not compared with {0}
not-connected: not connected to {0} of {1} peers
other-form: 'too old or too new for this command (page {0}:'
other-program: another program seems to answer at {0}
policies-differ: other {0} in {1} than in {2}
proxies-lack-root: ztunnels and gateways of {0} lack the root of {1}
root-not-trusted: '{0} does not trust the root of {1}'
see-log: see the log of {0}'s peerd
services-fine: 'global services: {0}; none has a problem'
some-not-compared: some are not compared (see --verbose)
start-peerd: start {0}'s peerd
still-syncing: its services are still being read
trust-our-root: let {0} trust the root of this cluster
unscheduled: 'it has no node: {0}'
waypoint-in-one: '{0} has a waypoint in {1}, but none in {2}'
without-equal: 'policies without an equal: {0} has {1}'
ztunnel-lacks: ztunnel {0} lacks {1} ({2} and {3} more)
ztunnel-may-lack: a ztunnel without a version may lack {0} ({1})
