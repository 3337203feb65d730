# Released versions print the addresses of these pages. generate.py writes a page at each address that leads to the
# new places. An anchor keeps its name.
aws.md: [optional/aws.md, optional/aws.md#credentials]
beside-istiod.md: [reference/modes.md]
checks.md:
  - reference/checks.md
  - reference/checks.md#env
  - reference/checks.md#licence
  - reference/checks.md#dns
  - reference/checks.md#pods
  - reference/checks.md#writer
  - reference/checks.md#rights
  - reference/checks.md#ca
  - reference/checks.md#snapshot
  - reference/checks.md#inventories
  - reference/checks.md#gateway
  - reference/checks.md#peers
  - reference/checks.md#control
  - reference/checks.md#data
  - reference/checks.md#calls
  - reference/checks.md#drift
  - reference/checks.md#mesh
  - reference/checks.md#services
  - reference/checks.md#trust
  - reference/checks.md#policy
  - reference/checks.md#versions
  - reference/checks.md#stale
  - reference/checks.md#certs
  - reference/checks.md#roots
  - reference/checks.md#network
  - reference/checks.md#differences
explain.md: [apps/explain.md]
gateway.md: [reference/gateway.md]
identity.md: [optional/trust-domains.md, optional/external-ca.md, optional/restricted-exports.md]
install.md: [platform/install.md, platform/certificates.md#rotate-certificates, start/compatibility.md#versions]
inventories.md: [optional/inventories.md]
limits.md: [reference/limits.md, reference/limits.md#limits-of-peerd]
migration.md: [platform/migration.md]
operations.md:
  - reference/server.md
  - reference/server.md#the-snapshot-of-imports
  - platform/monitor.md
  - platform/sizing.md
  - start/replace-remote-secrets.md
peering.md: [reference/links.md, reference/annotations.md]
sidecars.md: [optional/sidecars.md]
troubleshooting.md:
  - platform/troubleshooting.md
  - platform/troubleshooting.md#a-ztunnel-is-not-ready-or-its-pods-have-no-certificates
  - platform/troubleshooting.md#an-object-has-no-effect
