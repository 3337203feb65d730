cluster: east
network: east-net
version: 1.31.6
mode: addon
peerd: {image: "registry.example.com/peerd:0.7.0", certificates: certs/east}
