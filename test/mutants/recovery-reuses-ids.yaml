breaks: range ids are never reused
standsFor: an id counter that is rolled back with the meta range
killedBy:
  test: test/sim/recovery/lost-majority
  title: records which writes may be missing, invalidates watch cursors, and reuses no range id
edits:
  - file: src/store/replicas/background/recovery/force-quorum.ts
    text: |-
      const writes = (['range', 'node'] as const).map(
    replacement: |-
      const writes = (['node'] as const).map(
