breaks: routes sent to clients exclude uninitialized replicas
standsFor: a new replica that reports a span that it does not know yet
edits:
  - file: src/store/replicas/node/index/routes.ts
    text: |-
      return replica.descriptor.generation === 0 ? [] : [ownRoute(replica)]
    replacement: |-
      return [ownRoute(replica)]
