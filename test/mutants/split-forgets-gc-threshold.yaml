breaks: both ranges keep the GC threshold after a split
standsFor: a read below the GC threshold that is answered from incomplete history
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      splits: [],
    replacement: |-
      splits: [], gcThreshold: 0 as Version,
