breaks: routes sent to clients exclude uninitialized replicas
standsFor: a new replica that reports a span that it does not know yet
killedBy:
  test: test/store/replicas/routes
  title: are omitted from the rejection of a new replica, as clients can't use a range without keys
edits:
  - file: src/store/replicas/node/index/routes.ts
    text: |-
      return replica.descriptor.generation === 0 ? [] : [ownRoute(replica)]
    replacement: |-
      return [ownRoute(replica)]
