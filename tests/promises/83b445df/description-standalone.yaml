cluster: east
network: east-net
version: 1.31.6
mode: standalone
peerd: {image: "registry.example.com/peerd:0.12.0", certificates: certs/east}
