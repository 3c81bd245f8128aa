breaks: a large value is kept as long as its root run
standsFor: a parent that is stuck because its child was erased
killedBy:
  test: test/app/runtime/graphs/large-values
  title: outlive the child that made them, and are deleted with their root
edits:
  - file: src/app/runtime/storage/values/liveness.ts
    text: |-
      key.slice(0, at))) continue
    replacement: |-
      key.slice(0, at))) return false
