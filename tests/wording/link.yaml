approve-root: --approve-root {0}. That root can then sign any identity
external-ca: add it to the roots that the CA at {0} distributes
no-issuer: '"{0}" cannot be pinned: {1}'
no-names: it serves no names
no-such-root: no cluster or card has this root
not-known-yet: is not known yet
root-not-trusted: does not trust the root
same-id: both clusters have the id "{0}"
