cluster: east
network: east-net
version: 1.30.3
mode: addon
peerd: {image: "registry.example.com/peerd:e6ece763", certificates: certs/east}
