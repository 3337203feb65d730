annotation-misplaced: '{0}; move it to {1}'
bad-name: cannot be a cluster's name
ca-owned: belongs to {0}
calls-fail: CALLS FROM {0} FAIL
calls-may-fail: calls from {0} may fail
cannot-read: cannot read {0}
card-lacks-uid: the card has none
downgrade: it runs peerd {0}, and this run would also DOWNGRADE it
ends-trust: end the trust in a root of {0}
former-ca: would pin the former CA
gateway-gone: create Istio's gateway again
give-address: 'To do: {0}: give {1} the new address'
keep-one-way: '{0}: Keep the one-way link from {1}'
keeps-id: keeps the id {0}
label-next: 'Next: label a Service'
lacks-links: LACKS its links to {0}
later-istiods: 'To do: {0}: so that every later istiod has the flags too'
limit-lost: which the Helm values lack
link-step: '{0}: Link to {1}'
may-refuse: may make {0} refuse the calls of {1}
mirror-unread: not every istiod reads peerd's mirror of {0}
more-clients: with this file, MORE CLIENTS
needs-translation: calls need a translation
new-name: Peers will call this cluster {0}
no-peerd: no peerd runs
not-a-folder: '{0} is a file'
not-read: '{0} was not read'
nothing-to-do: nothing to do
one-family: the gateway of {0} has only {1}
one-root: give a fleet one root
other-release: from the same release
plan-overtaken: has changed since this plan
policy-stops-peerd: '{0} keeps peerd from other clusters'
policy-stops-peers: '{0} keeps other clusters from an east-west gateway'
ranges-lost: loses the source ranges
ranges-missing: '{0}: its load balancer would have NO SOURCE RANGES'
restart-sidecars: '{0}: restart the Pods with a sidecar before you share a Service'
revision: in {0}, revision {1}
root-by-hand: 'BY HAND: Add the root of {0}'
root-still-used: still hands out that root
root-would-change: its next start would change the root
run-again: Run the command again at
secrets-stay: 'To do: {0}: to remove the remote secrets'
sidecars-fail: sidecars through a remote secret FAIL
too-old: first bring all clusters to {0}
upgrade-stops: '{0}: the upgrade stops or moves calls of {1}'
use-newer-command: use the command of peerd {0}
values-differ: its Helm values say {0}
values-overtaken: have changed since this plan
