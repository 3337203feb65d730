proves: Templates of a Segment give a service further names, in all clusters of the segment that know the template.
covers: [segments, D25]
clusters:
  acme:
    segment: acme
    objects:
      - Segment acme: &acme
          domain: mesh.acme
          aliases:
            - {pattern: "{service}.{namespace}.acme.example"}
            - {pattern: "{labels['tier']}.{annotations['example.org/public']}.acme.example", selector: {matchLabels: {public: "yes"}}}
      - Service shop/reviews: {labels: {solo.io/service-scope: segment, public: "yes", tier: front}, annotations: {example.org/public: web}}
      - Pods shop/reviews: 2
      - Service shop/bare: {labels: {solo.io/service-scope: segment, public: "yes"}, ports: [{name: http, port: 80, targetPort: 8080}]}
      - Pods shop/bare: 1
  sister:
    segment: acme
    objects: [Segment acme: *acme]
  unaware:
    segment: acme
    objects: [Segment acme: {domain: mesh.acme}]
  other:
    - Segment acme: *acme
links: [sister -> acme, unaware -> acme, other -> acme]
ask:
  acme calls reviews.shop.acme.example: acme
  acme calls front.web.acme.example: acme
  sister calls reviews.shop.acme.example: acme
  sister calls front.web.acme.example: acme
  sister calls reviews.shop.mesh.acme: acme
  sister calls bare.shop.acme.example: acme
  unaware calls reviews.shop.mesh.acme: acme
  unaware calls reviews.shop.acme.example: "error: the name does not resolve"
  other calls reviews.shop.acme.example: "error: the name does not resolve"
then:
  - step: the Service says something else
    change: {acme: [Service shop/reviews: {labels: {solo.io/service-scope: segment, public: "yes", tier: back}, annotations: {example.org/public: web}}]}
    ask:
      sister calls front.web.acme.example: "error: the name does not resolve"
      sister calls back.web.acme.example: acme
  - step: the template goes
    change: {acme: [Segment acme: {domain: mesh.acme}]}
    ask:
      sister calls reviews.shop.acme.example: "error: the name does not resolve"
      sister calls reviews.shop.mesh.acme: acme
