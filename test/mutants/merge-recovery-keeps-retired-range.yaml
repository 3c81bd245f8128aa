breaks: a recovery replaces a retired range that nothing will absorb
standsFor: keys that stay with a range that never serves
killedBy:
  test: test/sim/recovery/interrupted-merge
  title: every key has one owner after a recovery in the middle of a merge, if the majority of left is lost
edits:
  - file: src/common/range/recovery/plan.ts
    text: |-
      => !isRetired(replicas) || absorberOf(
    replacement: |-
      => replicas.length > 0 || absorberOf(
