add-first: add it first
lacks-root: '{0}: lacks the root'
switch-first: switch the issuer first
