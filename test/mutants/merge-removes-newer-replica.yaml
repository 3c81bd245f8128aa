breaks: only the replicas of absorbed ranges are removed after a merge
standsFor: a lagging replica that destroys the replica of a range that was split off later
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/common/range/absorbed.ts
    text: |-
      return lastMerge.generation > generation && contains
    replacement: |-
      return generation > 0 && contains
