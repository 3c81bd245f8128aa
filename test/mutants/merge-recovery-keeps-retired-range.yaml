breaks: a recovery replaces a retired range that nothing will absorb
standsFor: keys that stay with a range that never serves
edits:
  - file: src/common/range/recovery/plan.ts
    text: |-
      => !isRetired(replicas) || absorberOf(
    replacement: |-
      => replicas.length > 0 || absorberOf(
