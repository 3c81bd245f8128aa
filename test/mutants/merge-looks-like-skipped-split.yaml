breaks: a merged range is not taken for the child of a skipped split
standsFor: a voter that is recreated without its votes after a disk loss
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/store/replicas/background/membership/skipped-splits.ts
    text: |-
      lastMerge.generation > vacated.generation) return lastMerge.range === parent
    replacement: |-
      lastMerge.generation < 0) return lastMerge.range === parent
