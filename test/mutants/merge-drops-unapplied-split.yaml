breaks: a replica of an absorbed range applies its committed splits before it is removed
standsFor: the loss of a node's copy of a child range
killedBy:
  test: test/store/replicas/merges
  title: waits if the index does not show who has the other keys
edits:
  - file: src/store/replicas/background/merges/merge-cleaner.ts
    text: |-
      if (!replica.hasState || replica.isRetired) return true
    replacement: |-
      if (!replica.hasState || !replica.isRetired || replica.isRetired) return true
