cluster: east
network: east-net
version: 1.30.3
mode: split
trustDomain: east.example.com
trustedDomains: [west.example.com, north.example.com]
ztunnelNamespace: kube-system
gatewayApi: {url: mirror/standard-install.yaml}
image: {repository: registry.example.com/istio, secrets: [pull]}
peerd: {image: "registry.example.com/peerd:09162314", certificates: certs/east}
values:
  peerd:
    imports: {existingClaim: imports}
    inventories:
      vms: {source: "https://vms.example.com/all", namespaces: {shop: [legacy]}}
