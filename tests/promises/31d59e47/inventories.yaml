vms:
  ec2: {region: eu-west-1, tags: {mesh: east}, seconds: 30, profile: shop, endpoint: "https://ec2.example.com"}
  namespaces: {shop: [legacy, billing]}
tasks:
  ecs: {region: eu-west-1, cluster: prod, tags: {mesh: east}, ztunnel: false}
  namespaces: {shop: []}
inventories:
  source: plugin:consul:http://consul.example.com:8500
  namespaces: {consul: [web]}
