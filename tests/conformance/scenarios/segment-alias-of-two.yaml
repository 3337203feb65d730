proves: An alias that services of two clusters want leads to the own one in each, whatever the peer says of its age; owners are told.
covers: [segments, conflicts, D23]
clusters:
  west:
    segment: acme
    objects:
      - Segment acme: &acme {domain: mesh.acme, aliases: [{pattern: "{labels['public']}.acme.example"}, {pattern: "{oops}.x"}, {pattern: "{service}.{namespace}.svc.cluster.local"}]}
      - Service shop/reviews: {labels: {solo.io/service-scope: global, public: www}, created: "2026-01-01T00:00:00Z"}
      - Pods shop/reviews: 1
  east:
    segment: acme
    objects:
      - Segment acme: *acme
      - Service shop/other: {labels: {solo.io/service-scope: global, public: www}, created: "2026-02-02T00:00:00Z"}
      - Pods shop/other: 1
links: [east -> west, west -> east]
ask:
  east calls www.acme.example: east
  west calls www.acme.example: west
then:
  - step: the older one gives it up
    change: {west: [Service shop/reviews: {labels: {solo.io/service-scope: global}, created: "2026-01-01T00:00:00Z"}]}
    ask:
      east calls www.acme.example: east
      west calls www.acme.example: east
