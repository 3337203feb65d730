proves: A peer's names are accepted only below domains that our own Segments or its Gateway list.
covers: [segments, D23, D25]
clusters:
  west:
    segment: acme
    objects:
      - Segment acme: {domain: com}
      - Service example/www: {labels: {solo.io/service-scope: global}}
      - Pods example/www: 1
  east: []
links: [east -> west]
ask: {east calls www.example.com: "error: the name does not resolve"}
then:
  - step: the Gateway lists the domain
    link:
      - east -> west: {annotations: {peering.peerd.io/segment-domains: com}}
    ask: {east calls www.example.com: west}
