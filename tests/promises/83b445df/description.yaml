cluster: east
network: east-net
version: 1.31.6
mode: addon
peerd: {image: "registry.example.com/peerd:0.12.0", certificates: certs/east}
values: {peerd: {settings: {rollout-window: 10m}}}
