# Where requests end by the answers of a real istiod, for each seed; conftest.py says how to record it.
# A line has a namespace, a caller and a subset. Then, for each priority: cluster, versions and per cent.
0:
  team-0 waypoint: east v1 16.67 + east v2 16.67 + east v3 16.67 + west v1,v2,v3 50
  team-1 ztunnel: west waypoint v1,v2 100
  team-1 ingress v1: west waypoint v1,v2 100
  team-2 waypoint v1: east v1 100, then west v1 100
  team-3 waypoint v1: east v1 100
  team-3 waypoint v2: east v2 100
  team-3 ingress: east v1 33.33 + east v2 33.33 + east v3 33.33
  team-4 waypoint v1: east v1 0.4975 + near v1 99.5
  team-4 waypoint v2: near v2 100
  team-5 waypoint v1: east v1 100, then west v1 100
  team-5 waypoint v2: nowhere
  team-6 waypoint v1: east v1 100
  team-6 waypoint v2: west v2 100
  team-6 ingress v1: east v1 100
  team-7 ztunnel: east v1 33.33 + east v2 33.33 + east v3 33.33
  team-7 ingress v1: east v1 100
  team-8 waypoint v1: north v1 100
  team-9 waypoint v1: east v1 100
  team-9 waypoint v2: east v2 100
  team-9 ingress v1: east v1 100
  team-10 waypoint: east v1 96.43 + west v2 3.571
  team-10 waypoint v2: west v2 100
  team-10 ingress v1: east v1 100
  team-11 ztunnel: east v1 50 + north waypoint v1 50
  team-11 ingress v1: east v1 100
  team-12 waypoint v1: east v1 100, then west v1 100
  team-12 waypoint v2: nowhere
  team-13 waypoint v1: east v1 100
  team-13 ingress: east v1 100
  team-14 waypoint: east v1 0.4975 + west v1 74.63 + west v2 24.88
  team-14 waypoint v2: west v2 100
  team-15 ztunnel: east v1,v2,v3 50 + north waypoint v1,v2 50
  team-15 ingress: east v1 23.33 + east v2 23.33 + east v3 23.33 + north waypoint v1,v2 30
  team-16 waypoint: east v1 100
  team-17 ztunnel: east v1 22.5 + west v1,v2 77.5
  team-17 ingress: east v1 80 + west v1,v2 20
  team-18 waypoint v1: east v1 100
  team-19 waypoint: near v1 75 + near v2 25
  team-19 waypoint v2: near v2 100
  team-19 ingress: near v1 75 + near v2 25
1:
  team-0 waypoint v1: east v1 100
  team-0 waypoint v2: nowhere
  team-1 waypoint v1: east v1 100
  team-1 ingress: east v1 100
  team-2 waypoint: east v1 100
  team-3 ztunnel: east v1 0.4975 + west waypoint v1,v2 99.5
  team-3 ingress v1: east v1 100
  team-4 waypoint v1: west waypoint v1,v2 100
  team-5 ztunnel: east v1 0.4975 + north waypoint v1 99.5
  team-5 ingress: east v1 0.4975 + north waypoint v1 99.5
  team-6 waypoint: east v1 100
  team-7 ztunnel: east v1 33.33 + east v2 33.33 + east v3 33.33
  team-7 ingress: east v1 26.67 + east v2 26.67 + east v3 26.67 + west waypoint v1 20
  team-8 ztunnel: east v1 30 + east v2 30 + east v3 30 + west v1 10
  team-8 ingress: east v1 30 + east v2 30 + east v3 30 + west v1 10
  team-9 waypoint: east v1 100
  team-9 waypoint v2: nowhere
  team-9 ingress v1: east v1 100
  team-10 waypoint: east v1 100, then north v1 100
  team-11 waypoint: near v1 75 + near v2 25
  team-11 waypoint v2: near v2 100
  team-12 ztunnel: east v1 7.692 + south waypoint v1,v2 46.15 + west waypoint v1,v2 46.15
  team-12 ingress: east v1 7.692 + south waypoint v1,v2 46.15 + west waypoint v1,v2 46.15
  team-13 ztunnel: west waypoint v1 100
  team-13 ingress v1: west waypoint v1 100
  team-14 waypoint: west v1 100
  team-15 waypoint v1: east v1 100
  team-16 waypoint: east v1 100, then west v1,v2,v3 100
  team-17 ztunnel: east v1 0.4926 + near v1 74.63 + near v2 24.88
  team-17 ingress: east v1 0.4926 + near v1 74.63 + near v2 24.88
  team-18 waypoint v1: east v1 100
  team-18 waypoint v2: nowhere
  team-19 waypoint: east v1 100
  team-19 waypoint v2: nowhere
  team-19 ingress v1: east v1 100
rare:
  team-0 waypoint v1: east v1 94.37 + west v1 5.634
  team-1 ztunnel: east v1 30 + east v2 30 + east v3 30 + near v1 3.333 + near v2 3.333 + near v3 3.333
  team-1 ingress: east v1 31.46 + east v2 31.46 + east v3 31.46 + near v1 1.878 + near v2 1.878 + near v3 1.878
  team-2 waypoint: east v1 30 + east v2 30 + east v3 30 + near v1 3.333 + near v2 3.333 + near v3 3.333
  team-2 waypoint v2: east v2 94.29 + near v2 5.714
  team-3 waypoint v1: east v1 84.21 + near v1 15.79
  team-4 waypoint v1: east v1 90 + near v1 10
mended:
  team-0 waypoint v1: east v1 80 + west v1 20
  team-1 ztunnel: east v1 90 + north v1 10
  team-1 ingress: east v1 70 + north v1 30
  team-2 waypoint: west v1 100
  team-3 waypoint: west v1 100
  team-4 waypoint: west v1 100
  team-5 waypoint v1: east v1 100, then west v1 100
  team-6 waypoint v1: east v1 100, then west v1 100
  team-7 waypoint v1: east v1 100
  team-8 waypoint v1: east v1 100
  team-9 ztunnel: east v1 90 + near waypoint v1 10
  team-9 ingress: east v1 93.83 + near waypoint v1 6.173
  team-10 waypoint: east v1 100
  team-11 waypoint: near v1 100
  team-12 waypoint v1: east v1 100, then west v1 100
  team-12 waypoint v2: west v2 100
  team-13 waypoint v1: south v1 0.009599 + west v1 99.99
