breaks: the large values of an erased run are deleted
standsFor: a store that grows with every run
killedBy:
  test: test/app/runtime/graphs/large-values
  title: outlive the child that made them, and are deleted with their root
edits:
  - file: src/app/runtime/storage/values/liveness.ts
    text: |-
      if (root === undefined || root.startedAt
    replacement: |-
      if (root === undefined) return true
      if (root.startedAt
