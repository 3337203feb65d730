cluster: west
network: west-net
version: 1.30.3
platform: openshift
caAddress: cert-manager-istio-csr.cert-manager.svc:443
peerd: {image: "registry.example.com/peerd:0.1.0"}
