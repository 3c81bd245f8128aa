breaks: the large values of an erased run are deleted
standsFor: a store that grows with every run
simulation: workflows
quickSeed: 10
edits:
  - file: src/app/runtime/storage/values/liveness.ts
    text: |-
      if (root === undefined || root.startedAt
    replacement: |-
      if (root === undefined) return true
      if (root.startedAt
