# What a real istiod answered; conftest.py says how to record it. Later steps list only the changes.
# A line has a name, a port and callers. Then, for each gateway or Pod: its share, the protocol, the accepted
# accounts unless all are, and what metrics say of a peer's Pod. Envoy's priorities are left out.
at first:
  app.accounts.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.accounts.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north,second,unready
  app.accounts 80 ingress: east.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.accounts 80 sidecar: east.1:8080 1 hbone
  app.accounts 80 ztunnel: east.1:8080 1/4 hbone east,north,second,unready + north:15008 3/4 double-hbone north,second,unready
  app.bridge-from-sidecars.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.bridge-from-sidecars.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north,istio-system/eastwest
  app.bridge-from-sidecars 80 ingress: east.1:8080 1/4 hbone + north:15008 3/4 double-hbone
  app.bridge-from-sidecars 80 sidecar: east.1:8080 1/4 hbone + north:15008 3/4 mtls east,north,istio-system/eastwest
  app.bridge-from-sidecars 80 ztunnel: east.1:8080 1/4 hbone east,north,istio-system/eastwest + north:15008 3/4 double-hbone north,istio-system/eastwest
  app.bridge-to-sidecars.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.bridge-to-sidecars.mesh.internal 80 ztunnel: east.1:8080 1 hbone app,east,istio-system/eastwest
  app.bridge-to-sidecars 80 ingress: east.1:8080 1/2 hbone + north:15443 1/2 mtls app,east,istio-system/eastwest
  app.bridge-to-sidecars 80 sidecar: east.1:8080 1/4 hbone + north:15443 3/4 mtls app,east,istio-system/eastwest
  app.bridge-to-sidecars 80 ztunnel: east.1:8080 1/4 hbone app,east,istio-system/eastwest + north:15008 3/4 double-hbone app,istio-system/eastwest
  app.cluster-local.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.cluster-local.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.cluster-local 80 ingress sidecar: east.1:8080 1 hbone
  app.cluster-local 80 ztunnel: east.1:8080 1/10 hbone east,north + next.1:8080 3/5 hbone next,north + north:15008 3/10 double-hbone north
  excepted.cluster-local.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  excepted.cluster-local.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north
  excepted.cluster-local 80 ingress: east.1:8080 1/2 hbone + north:15008 1/2 double-hbone
  excepted.cluster-local 80 sidecar: east.1:8080 1 hbone
  excepted.cluster-local 80 ztunnel: east.1:8080 1/2 hbone east,north + north:15008 1/2 double-hbone north
  waypoint.common 15008 ingress sidecar: east.1:15008 1 hbone
  waypoint.common 15008 ztunnel: east.1:15008 1 tcp
  app.equal-waypoints.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.equal-waypoints.mesh.internal 80 waypoint: east.1:8080 1 hbone common/*
  app.equal-waypoints.mesh.internal 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.equal-waypoints 80 ingress: east.1:8080 1/5 hbone + west:15008 2/5 double-hbone + north:15008 2/5 double-hbone
  app.equal-waypoints 80 sidecar: east.1:8080 1 hbone
  app.equal-waypoints 80 waypoint: east.1:8080 1/5 hbone common/* + west:15008 2/5 double-hbone + north:15008 2/5 double-hbone
  app.equal-waypoints 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.flat.mesh.internal 80 ingress sidecar: near.1:8080 1/3 hbone + near.2:8080 1/3 hbone + next.1:8080 1/3 hbone
  app.flat.mesh.internal 80 ztunnel: near.1:8080 1/2 hbone near,next + near.2:8080 1/2 hbone near,next
  app.flat 80 ingress sidecar: near.1:8080 1/3 hbone + near.2:8080 1/3 hbone + next.1:8080 1/3 hbone
  app.flat 80 ztunnel: near.1:8080 1/3 hbone near + near.2:8080 1/3 hbone near + next.1:8080 1/3 hbone next
  app.flat-stand-in.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.flat-stand-in.mesh.internal 80 ztunnel: next:15008 1 double-hbone waypoint
  app.flat-stand-in 80 ingress: east.1:8080 1/2 hbone + next:15008 1/2 double-hbone
  app.flat-stand-in 80 sidecar: east.1:8080 1 hbone
  app.flat-stand-in 80 ztunnel: next:15008 1 double-hbone waypoint
  waypoint.flat-stand-in 15008 ingress: next:15008 1 double-hbone
  waypoint.flat-stand-in 15008 sidecar: nowhere
  waypoint.flat-stand-in 15008 ztunnel: next:15008 1 double-hbone waypoint
  app.flat-their-waypoint.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.flat-their-waypoint.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,near,next,north,waypoint
  app.flat-their-waypoint 80 ingress: east.1:8080 1/7 hbone + north:15008 1/7 double-hbone + near:15008 2/7 double-hbone + next:15008 3/7 double-hbone
  app.flat-their-waypoint 80 sidecar: east.1:8080 1 hbone
  app.flat-their-waypoint 80 ztunnel: east.1:8080 1/7 hbone east,near,next,north,waypoint + north:15008 1/7 double-hbone near,next,north,waypoint + near:15008 2/7 double-hbone near,next,north,waypoint + next:15008 3/7 double-hbone near,next,north,waypoint
  app.flat-their-waypoint-alone.mesh.internal 80 ingress: next:15008 1 double-hbone
  app.flat-their-waypoint-alone.mesh.internal 80 sidecar: nowhere
  app.flat-their-waypoint-alone.mesh.internal 80 ztunnel: next:15008 1 double-hbone next,waypoint
  app.flat-their-waypoint-alone 80 ingress: next:15008 1 double-hbone
  app.flat-their-waypoint-alone 80 sidecar: nowhere
  app.flat-their-waypoint-alone 80 ztunnel: next:15008 1 double-hbone next,waypoint
  app.flat-waypoint-comes.mesh.internal 80 ingress sidecar: next.1:8080 1 hbone
  app.flat-waypoint-comes.mesh.internal 80 ztunnel: next.1:8080 1 hbone next
  app.flat-waypoint-comes 80 ingress sidecar: next.1:8080 1 hbone
  app.flat-waypoint-comes 80 ztunnel: next.1:8080 1 hbone next
  app.flat-waypoints.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.flat-waypoints.mesh.internal 80 waypoint: east.1:8080 1 hbone *
  app.flat-waypoints.mesh.internal 80 ztunnel: east.2:15008 1 hbone waypoint
  app.flat-waypoints 80 ingress: east.1:8080 1/3 hbone + next:15008 2/3 double-hbone
  app.flat-waypoints 80 sidecar: east.1:8080 1 hbone
  app.flat-waypoints 80 waypoint: east.1:8080 1/3 hbone * + next:15008 2/3 double-hbone
  app.flat-waypoints 80 ztunnel: east.2:15008 1 hbone waypoint
  waypoint.flat-waypoints 15008 ingress sidecar: east.2:15008 1 hbone
  waypoint.flat-waypoints 15008 ztunnel: east.2:15008 1 tcp
  app.flat-waypoints-alone.mesh.internal 80 ingress waypoint: next:15008 1 double-hbone
  app.flat-waypoints-alone.mesh.internal 80 sidecar: nowhere
  app.flat-waypoints-alone.mesh.internal 80 ztunnel: east.1:15008 1 hbone waypoint
  app.flat-waypoints-alone 80 ingress waypoint: next:15008 1 double-hbone
  app.flat-waypoints-alone 80 sidecar: nowhere
  app.flat-waypoints-alone 80 ztunnel: east.1:15008 1 hbone waypoint
  waypoint.flat-waypoints-alone 15008 ingress sidecar: east.1:15008 1 hbone
  waypoint.flat-waypoints-alone 15008 ztunnel: east.1:15008 1 tcp
  app.gateways.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.gateways.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north,west
  app.gateways 80 ingress: east.1:8080 1/6 hbone + west:15008 1/3 double-hbone + north:15008 1/2 double-hbone
  app.gateways 80 sidecar: east.1:8080 1 hbone
  app.gateways 80 ztunnel: east.1:8080 1/6 hbone east,north,west + west:15008 1/3 double-hbone north,west + north:15008 1/2 double-hbone north,west
  app.headless.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.headless.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.headless 80 ingress: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.headless 80 sidecar: nowhere
  app.headless 80 ztunnel: east.1:80 1/2 hbone east + next.1:80 1/2 hbone next
  app.heavy.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.heavy.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.heavy 80 ingress: east.1:8080 1/10 hbone + next.1:8080 3/5 hbone + north:15008 3/10 double-hbone
  app.heavy 80 sidecar: east.1:8080 1/7 hbone + next.1:8080 6/7 hbone
  app.heavy 80 ztunnel: east.1:8080 1/10 hbone east,north + next.1:8080 3/5 hbone next,north + north:15008 3/10 double-hbone north
  app.heavy-alone.mesh.internal 80 ingress sidecar: near.1:8080 1/4 hbone + next.1:8080 3/4 hbone
  app.heavy-alone.mesh.internal 80 ztunnel: near.1:8080 1/4 hbone near,next + next.1:8080 3/4 hbone near,next
  app.heavy-alone 80 ingress sidecar: near.1:8080 1/4 hbone + next.1:8080 3/4 hbone
  app.heavy-alone 80 ztunnel: near.1:8080 1/4 hbone near + next.1:8080 3/4 hbone next
  app.heavy-waypoint.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.heavy-waypoint.mesh.internal 80 waypoint: east.1:8080 1 hbone common/*
  app.heavy-waypoint.mesh.internal 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.heavy-waypoint 80 ingress sidecar: east.1:8080 1/4 hbone + next.1:8080 3/4 hbone
  app.heavy-waypoint 80 waypoint: east.1:8080 1/4 hbone common/* + next.1:8080 3/4 hbone common/*
  app.heavy-waypoint 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.ingress-use-waypoint.mesh.internal 80 ingress: east.2:15008 1 hbone
  app.ingress-use-waypoint.mesh.internal 80 sidecar: east.1:8080 1 hbone
  app.ingress-use-waypoint.mesh.internal 80 waypoint: east.1:8080 1 hbone *
  app.ingress-use-waypoint.mesh.internal 80 ztunnel: east.2:15008 1 hbone waypoint
  app.ingress-use-waypoint 80 ingress: east.2:15008 1 hbone
  app.ingress-use-waypoint 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.ingress-use-waypoint 80 waypoint: east.1:8080 1/4 hbone * + next.1:8080 1/4 hbone * + north:15008 1/2 double-hbone
  app.ingress-use-waypoint 80 ztunnel: east.2:15008 1 hbone waypoint
  waypoint.ingress-use-waypoint 15008 ingress sidecar: east.2:15008 1 hbone
  waypoint.ingress-use-waypoint 15008 ztunnel: east.2:15008 1 tcp
  app.label-comes.mesh.internal 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.label-comes.mesh.internal 80 sidecar: next.1:8080 1 hbone
  app.label-comes.mesh.internal 80 ztunnel: next.1:8080 1 hbone next,north
  app.label-comes 80 ingress sidecar: east.1:8080 1 hbone
  app.label-comes 80 ztunnel: east.1:8080 1 hbone east
  app.label-goes.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.label-goes.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.label-goes 80 ingress: east.1:8080 1/4 hbone + next.1:8080 1/4 hbone + north:15008 1/2 double-hbone
  app.label-goes 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.label-goes 80 ztunnel: east.1:8080 1/4 hbone east,north + next.1:8080 1/4 hbone next,north + north:15008 1/2 double-hbone north
  app.last-path.mesh.internal 80 ingress: west:15008 1 double-hbone
  app.last-path.mesh.internal 80 sidecar: nowhere
  app.last-path.mesh.internal 80 ztunnel: west:15008 1 double-hbone west
  app.last-path 80 ingress: west:15008 1 double-hbone
  app.last-path 80 sidecar: nowhere
  app.last-path 80 ztunnel: west:15008 1 double-hbone west
  app.metrics.mesh.internal 80 ingress sidecar: next.1:8080 1 hbone eu/c autogenflat.next.metrics.app-1.7dd5e6347fd5;metrics;autogenflat.next.metrics.app-1.7dd5e6347fd5;;east
  app.metrics.mesh.internal 80 ztunnel: next.1:8080 1 hbone app eu c autogenflat.next.metrics.app-1.7dd5e6347fd5 autogenflat.next.metrics.app-1.7dd5e6347fd5 latest east
  app.metrics 80 ingress sidecar: next.1:8080 1 hbone eu/c app-v2;metrics;app;v2;next
  app.metrics 80 ztunnel: next.1:8080 1 hbone app eu c app-v2 app v2 next
  app.new-port.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.new-port.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next
  app.new-port 80 ingress sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.new-port 80 ztunnel: east.1:8080 1/2 hbone east + next.1:8080 1/2 hbone next
  app.new-port-name.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.new-port-name.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north
  app.new-port-name 80 ingress: east.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.new-port-name 80 sidecar: east.1:8080 1 hbone
  app.new-port-name 80 ztunnel: east.1:8080 1/3 hbone east,north + north:15008 2/3 double-hbone north
  app.new-version.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.new-version.mesh.internal 80 ztunnel: east.1:8080 1 hbone app,east
  app.new-version 80 ingress sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone eu/a app-1;new-version;app;v1;next
  app.new-version 80 ztunnel: east.1:8080 1/2 hbone east + next.1:8080 1/2 hbone app eu a app-1 app v1 next
  app.no-namespace.mesh.internal 80 ingress: west:15008 2/3 double-hbone + north:15008 1/3 double-hbone
  app.no-namespace.mesh.internal 80 sidecar: nowhere
  app.no-namespace.mesh.internal 80 ztunnel: west:15008 2/3 double-hbone north,west + north:15008 1/3 double-hbone north,west
  app.no-namespace-flat.mesh.internal 80 ingress sidecar: next.1:8080 1 hbone
  app.no-namespace-flat.mesh.internal 80 ztunnel: next.1:8080 1 hbone istio-system/default,next
  app.no-selector.mesh.internal 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.no-selector.mesh.internal 80 sidecar: next.1:8080 1 hbone
  app.no-selector.mesh.internal 80 ztunnel: next.1:8080 1 hbone next,north
  app.no-selector 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.no-selector 80 sidecar: next.1:8080 1 hbone
  app.no-selector 80 ztunnel: next.1:8080 1/3 hbone next,north + north:15008 2/3 double-hbone north
  app.no-service.mesh.internal 80 ingress: west:15008 2/3 double-hbone + north:15008 1/3 double-hbone
  app.no-service.mesh.internal 80 sidecar: nowhere
  app.no-service.mesh.internal 80 ztunnel: west:15008 2/3 double-hbone north,west + north:15008 1/3 double-hbone north,west
  app.no-service 80 ingress: west:15008 2/3 double-hbone + north:15008 1/3 double-hbone
  app.no-service 80 sidecar: nowhere
  app.no-service 80 ztunnel: west:15008 2/3 double-hbone north,west + north:15008 1/3 double-hbone north,west
  app.node-port.mesh.internal 80 ingress: north:15008 1/3 double-hbone + nodeport:30008 2/3 double-hbone
  app.node-port.mesh.internal 80 sidecar: nowhere
  app.node-port.mesh.internal 80 ztunnel: north:15008 1/3 double-hbone nodeport,north + nodeport:30008 2/3 double-hbone nodeport,north
  app.node-port 80 ingress: north:15008 1/3 double-hbone + nodeport:30008 2/3 double-hbone
  app.node-port 80 sidecar: nowhere
  app.node-port 80 ztunnel: north:15008 1/3 double-hbone nodeport,north + nodeport:30008 2/3 double-hbone nodeport,north
  app.one-network.mesh.internal 80 ingress: west:15008 2/3 double-hbone + neighbour:15008 1/3 double-hbone
  app.one-network.mesh.internal 80 sidecar: nowhere
  app.one-network.mesh.internal 80 ztunnel: west:15008 2/3 double-hbone neighbour,west + neighbour:15008 1/3 double-hbone neighbour,west
  app.one-network 80 ingress: west:15008 2/3 double-hbone + neighbour:15008 1/3 double-hbone
  app.one-network 80 sidecar: nowhere
  app.one-network 80 ztunnel: west:15008 2/3 double-hbone neighbour,west + neighbour:15008 1/3 double-hbone neighbour,west
  app.only-global-name.mesh.internal 80 ingress sidecar: nowhere
  app.only-global-name.mesh.internal 80 ztunnel: north:15008 1 double-hbone north
  app.only-global-name 80 ingress sidecar ztunnel: nowhere
  app.our-pods-go.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.our-pods-go.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north
  app.our-pods-go 80 ingress: east.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.our-pods-go 80 sidecar: east.1:8080 1 hbone
  app.our-pods-go 80 ztunnel: east.1:8080 1/3 hbone east,north + north:15008 2/3 double-hbone north
  app.our-waypoint.mesh.internal 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.our-waypoint.mesh.internal 80 sidecar: next.1:8080 1 hbone
  app.our-waypoint.mesh.internal 80 waypoint: next.1:8080 1/3 hbone common/* + north:15008 2/3 double-hbone
  app.our-waypoint.mesh.internal 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.our-waypoint 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.our-waypoint 80 sidecar: next.1:8080 1 hbone
  app.our-waypoint 80 waypoint: next.1:8080 1/3 hbone common/* + north:15008 2/3 double-hbone
  app.our-waypoint 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.ports.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.ports.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.ports 80 ingress: east.1:8080 1/4 hbone + next.1:3000 1/4 hbone + north:15008 1/2 double-hbone
  app.ports 80 sidecar: east.1:8080 1/2 hbone + next.1:3000 1/2 hbone
  app.ports 80 ztunnel: east.1:8080 1/4 hbone east,north + next.1:3000 1/4 hbone next,north + north:15008 1/2 double-hbone north
  app.reserve.mesh.internal 80 ingress: west:15008 1000000/1000001 double-hbone + north:15008 1/1000001 double-hbone
  app.reserve.mesh.internal 80 sidecar: nowhere
  app.reserve.mesh.internal 80 ztunnel: west:15008 1 double-hbone north,west
  app.reserve 80 ingress: west:15008 1000/1001 double-hbone + north:15008 1/1001 double-hbone
  app.reserve 80 sidecar: nowhere
  app.reserve 80 ztunnel: west:15008 1 double-hbone north,west
  app.rollout.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.rollout.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,old
  app.rollout 80 ingress: east.1:8080 1/3 hbone + next.1:8080 1/3 hbone + north:15008 1/3 double-hbone
  app.rollout 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.rollout 80 ztunnel: east.1:8080 1/3 hbone east,old + next.1:8080 1/3 hbone old + north:15008 1/3 double-hbone old
  app.route-comes.mesh.internal 80 ingress waypoint: west:15008 2/3 double-hbone + next:15008 1/3 double-hbone
  app.route-comes.mesh.internal 80 sidecar: nowhere
  app.route-comes.mesh.internal 80 ztunnel: east.1:15008 1 hbone waypoint
  app.route-comes 80 ingress waypoint: west:15008 2/3 double-hbone + next:15008 1/3 double-hbone
  app.route-comes 80 sidecar: nowhere
  app.route-comes 80 ztunnel: east.1:15008 1 hbone waypoint
  waypoint.route-comes 15008 ingress sidecar: east.1:15008 1 hbone
  waypoint.route-comes 15008 ztunnel: east.1:15008 1 tcp
  app.sidecars.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.sidecars.mesh.internal 80 ztunnel: east.1:8080 1 hbone app,east,north
  app.sidecars 80 ingress: east.1:8080 1/4 hbone + west:15443 1/4 mtls app,east,north + north:15008 1/2 double-hbone
  app.sidecars 80 sidecar: east.1:8080 1/4 hbone + west:15443 3/4 mtls app,east,north
  app.sidecars 80 ztunnel: east.1:8080 1/3 hbone app,east,north + north:15008 2/3 double-hbone app,north
  app.sidecars-alone.mesh.internal 80 ingress sidecar: north:15443 1 mtls app
  app.sidecars-alone.mesh.internal 80 ztunnel: nowhere
  app.sidecars-alone 80 ingress sidecar: north:15443 1 mtls app
  app.sidecars-alone 80 ztunnel: nowhere
  app.sidecars-flat.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.sidecars-flat.mesh.internal 80 ztunnel: east.1:8080 1 hbone app,east
  app.sidecars-flat 80 ingress sidecar: east.1:8080 1/3 hbone + next.1:8080 1/3 mtls app,east + next.2:8080 1/3 mtls app,east
  app.sidecars-flat 80 ztunnel: east.1:8080 1/3 hbone east + next.1:8080 1/3 hbone app + next.2:8080 1/3 hbone app
  app.switched.mesh.internal 80 ingress: west:15008 2/5 double-hbone + north:15008 3/5 double-hbone
  app.switched.mesh.internal 80 sidecar: nowhere
  app.switched.mesh.internal 80 ztunnel: west:15008 2/5 double-hbone north,west + north:15008 3/5 double-hbone north,west
  app.switched 80 ingress: west:15008 2/5 double-hbone + north:15008 3/5 double-hbone
  app.switched 80 sidecar: nowhere
  app.switched 80 ztunnel: west:15008 2/5 double-hbone north,west + north:15008 3/5 double-hbone north,west
  app.their-waypoint.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.their-waypoint.mesh.internal 80 sidecar: nowhere
  app.their-waypoint.mesh.internal 80 ztunnel: north:15008 1 double-hbone common/waypoint,north
  app.their-waypoint 80 ingress: north:15008 1 double-hbone
  app.their-waypoint 80 sidecar: nowhere
  app.their-waypoint 80 ztunnel: north:15008 1 double-hbone common/waypoint,north
  app.twins.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.twins.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.twins 80 ingress: east.1:8080 1/3 hbone + next.1:8080 1/3 hbone + north:15008 1/3 double-hbone
  app.twins 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.twins 80 ztunnel: east.1:8080 1/3 hbone east,north + next.1:8080 1/3 hbone next,north + north:15008 1/3 double-hbone north
  local.twins 80 ingress sidecar: east.1:8080 1 hbone
  local.twins 80 ztunnel: east.1:8080 1 hbone east
  unready.twins.mesh.internal 80 ingress sidecar: east.1:4444 1 hbone
  unready.twins.mesh.internal 80 ztunnel: east.1:4444 1 hbone east,next,north
  unready.twins 80 ingress: east.1:4444 1/6 hbone + east.2:4444 1/6 hbone + next.1:4444 1/6 hbone + next.2:4444 1/6 hbone + north:15008 1/3 double-hbone
  unready.twins 80 sidecar: east.1:4444 1/4 hbone + east.2:4444 1/4 hbone + next.1:4444 1/4 hbone + next.2:4444 1/4 hbone
  unready.twins 80 ztunnel: east.1:4444 1/6 hbone east,north + east.2:4444 1/6 hbone east,north + next.1:4444 1/6 hbone next,north + next.2:4444 1/6 hbone next,north + north:15008 1/3 double-hbone north
  app.waypoint-comes.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.waypoint-comes.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.waypoint-comes 80 ingress: east.1:8080 1/4 hbone + next.1:8080 1/4 hbone + north:15008 1/2 double-hbone
  app.waypoint-comes 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.waypoint-comes 80 ztunnel: east.1:8080 1/4 hbone east,north + next.1:8080 1/4 hbone next,north + north:15008 1/2 double-hbone north
  app.waypoint-goes.mesh.internal 80 ingress: east.1:15008 1 hbone
  app.waypoint-goes.mesh.internal 80 sidecar: east.1:8080 1 hbone
  app.waypoint-goes.mesh.internal 80 waypoint: east.1:8080 1 hbone common/*
  app.waypoint-goes.mesh.internal 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.waypoint-goes 80 ingress: east.1:15008 1 hbone
  app.waypoint-goes 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.waypoint-goes 80 waypoint: east.1:8080 1/4 hbone common/* + next.1:8080 1/4 hbone common/* + north:15008 1/2 double-hbone
  app.waypoint-goes 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.weights.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.weights.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north,west
  app.weights 80 ingress: east.1:8080 1/10 hbone + west:15008 3/5 double-hbone + north:15008 3/10 double-hbone
  app.weights 80 sidecar: east.1:8080 1 hbone
  app.weights 80 ztunnel: east.1:8080 1/10 hbone east,north,west + west:15008 3/5 double-hbone north,west + north:15008 3/10 double-hbone north,west
  app.zones.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.zones.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,north
  app.zones 80 ingress: east.1:8080 1/4 hbone + north:15008 3/4 double-hbone
  app.zones 80 sidecar: east.1:8080 1 hbone
  app.zones 80 ztunnel: east.1:8080 1/4 hbone east,north + north:15008 3/4 double-hbone north
west and near fail, and nothing is written:
  app.equal-waypoints 80 ingress: east.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.equal-waypoints 80 waypoint: east.1:8080 1/3 hbone common/* + north:15008 2/3 double-hbone
  app.flat 80 ingress sidecar: next.1:8080 1 hbone
  app.flat 80 ztunnel: next.1:8080 1 hbone next
  app.flat-their-waypoint 80 ingress: east.1:8080 1/5 hbone + north:15008 1/5 double-hbone + next:15008 3/5 double-hbone
  app.flat-their-waypoint 80 ztunnel: east.1:8080 1/5 hbone east,near,next,north,waypoint + north:15008 1/5 double-hbone near,next,north,waypoint + next:15008 3/5 double-hbone near,next,north,waypoint
  app.gateways 80 ingress: east.1:8080 1/4 hbone + north:15008 3/4 double-hbone
  app.gateways 80 ztunnel: east.1:8080 1/4 hbone east,north,west + north:15008 3/4 double-hbone north,west
  app.heavy-alone 80 ingress sidecar: next.1:8080 1 hbone
  app.heavy-alone 80 ztunnel: next.1:8080 1 hbone next
  app.no-namespace.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.no-namespace.mesh.internal 80 ztunnel: north:15008 1 double-hbone north,west
  app.no-service.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.no-service.mesh.internal 80 ztunnel: north:15008 1 double-hbone north,west
  app.no-service 80 ingress: north:15008 1 double-hbone
  app.no-service 80 ztunnel: north:15008 1 double-hbone north,west
  app.one-network.mesh.internal 80 ingress: neighbour:15008 1 double-hbone
  app.one-network.mesh.internal 80 ztunnel: neighbour:15008 1 double-hbone neighbour,west
  app.one-network 80 ingress: neighbour:15008 1 double-hbone
  app.one-network 80 ztunnel: neighbour:15008 1 double-hbone neighbour,west
  app.reserve.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.reserve.mesh.internal 80 ztunnel: north:15008 1 double-hbone north,west
  app.reserve 80 ingress: north:15008 1 double-hbone
  app.reserve 80 ztunnel: north:15008 1 double-hbone north,west
  app.route-comes.mesh.internal 80 ingress waypoint: next:15008 1 double-hbone
  app.route-comes 80 ingress waypoint: next:15008 1 double-hbone
  app.sidecars 80 ingress: east.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.sidecars 80 sidecar: east.1:8080 1 hbone
  app.switched.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.switched.mesh.internal 80 ztunnel: north:15008 1 double-hbone north,west
  app.switched 80 ingress: north:15008 1 double-hbone
  app.switched 80 ztunnel: north:15008 1 double-hbone north,west
  app.weights 80 ingress: east.1:8080 1/4 hbone + north:15008 3/4 double-hbone
  app.weights 80 ztunnel: east.1:8080 1/4 hbone east,north,west + north:15008 3/4 double-hbone north,west
they return, and objects change:
  app.flat-waypoint-comes.mesh.internal 80 ingress: next:15008 1 double-hbone
  app.flat-waypoint-comes.mesh.internal 80 sidecar: nowhere
  app.flat-waypoint-comes.mesh.internal 80 ztunnel: next:15008 1 double-hbone next,waypoint
  app.flat-waypoint-comes 80 ingress: next:15008 1 double-hbone
  app.flat-waypoint-comes 80 sidecar: nowhere
  app.flat-waypoint-comes 80 ztunnel: next:15008 1 double-hbone next,waypoint
  app.label-comes.mesh.internal 80 ingress sidecar: east.1:8080 1 hbone
  app.label-comes.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.label-comes 80 ingress: east.1:8080 1/4 hbone + next.1:8080 1/4 hbone + north:15008 1/2 double-hbone
  app.label-comes 80 sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone
  app.label-comes 80 ztunnel: east.1:8080 1/4 hbone east,north + next.1:8080 1/4 hbone next,north + north:15008 1/2 double-hbone north
  app.label-goes.mesh.internal 80 ingress: next.1:8080 1/3 hbone + north:15008 2/3 double-hbone
  app.label-goes.mesh.internal 80 sidecar: next.1:8080 1 hbone
  app.label-goes.mesh.internal 80 ztunnel: next.1:8080 1 hbone next,north
  app.label-goes 80 ingress sidecar: east.1:8080 1 hbone
  app.label-goes 80 ztunnel: east.1:8080 1 hbone east
  app.new-port 80 ingress sidecar: east.1:8080 1/2 hbone + next.1:8081 1/2 hbone
  app.new-port 80 ztunnel: east.1:8080 1/2 hbone east + next.1:8081 1/2 hbone next
  app.new-version 80 ingress sidecar: east.1:8080 1/2 hbone + next.1:8080 1/2 hbone eu/a app-1;new-version;app;v2;next
  app.new-version 80 ztunnel: east.1:8080 1/2 hbone east + next.1:8080 1/2 hbone app eu a app-1 app v2 next
  app.our-pods-go.mesh.internal 80 ingress: north:15008 1 double-hbone
  app.our-pods-go.mesh.internal 80 sidecar: nowhere
  app.our-pods-go.mesh.internal 80 ztunnel: north:15008 1 double-hbone north
  app.our-pods-go 80 ingress: north:15008 1 double-hbone
  app.our-pods-go 80 sidecar: nowhere
  app.our-pods-go 80 ztunnel: north:15008 1 double-hbone north
  app.rollout.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,new
  app.rollout 80 ingress: east.1:8080 1/5 hbone + next.1:8080 1/5 hbone + next.2:8080 1/5 hbone + north:15008 2/5 double-hbone
  app.rollout 80 sidecar: east.1:8080 1/3 hbone + next.1:8080 1/3 hbone + next.2:8080 1/3 hbone
  app.rollout 80 ztunnel: east.1:8080 1/5 hbone east,new + next.1:8080 1/5 hbone new + next.2:8080 1/5 hbone new + north:15008 2/5 double-hbone new
  app.waypoint-comes.mesh.internal 80 ingress: east.1:15008 1 hbone
  app.waypoint-comes.mesh.internal 80 waypoint: east.1:8080 1 hbone common/*
  app.waypoint-comes.mesh.internal 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.waypoint-comes 80 ingress: east.1:15008 1 hbone
  app.waypoint-comes 80 waypoint: east.1:8080 1/4 hbone common/* + next.1:8080 1/4 hbone common/* + north:15008 1/2 double-hbone
  app.waypoint-comes 80 ztunnel: east.1:15008 1 hbone common/waypoint
  app.waypoint-goes.mesh.internal 80 ingress: east.1:8080 1 hbone
  app.waypoint-goes.mesh.internal 80 waypoint: null
  app.waypoint-goes.mesh.internal 80 ztunnel: east.1:8080 1 hbone east,next,north
  app.waypoint-goes 80 ingress: east.1:8080 1/4 hbone + next.1:8080 1/4 hbone + north:15008 1/2 double-hbone
  app.waypoint-goes 80 waypoint: null
  app.waypoint-goes 80 ztunnel: east.1:8080 1/4 hbone east,north + next.1:8080 1/4 hbone next,north + north:15008 1/2 double-hbone north
