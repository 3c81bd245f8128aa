breaks: both ranges keep the GC threshold after a split
standsFor: a read below the GC threshold that is answered from incomplete history
killedBy:
  test: test/store/kv/replicas
  title: gives the child the same roles under new ids, and the same GC threshold
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      splits: [],
    replacement: |-
      splits: [], gcThreshold: 0 as Version,
