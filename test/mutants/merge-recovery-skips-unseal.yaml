breaks: a recovery ends the merge of the left neighbour before it replaces a range
standsFor: a late absorb that gives keys a second owner
killedBy:
  test: test/sim/recovery/interrupted-merge
  title: every key has one owner after a recovery in the middle of a merge, if the majority of right is lost
edits:
  - file: src/common/range/recovery/plan.ts
    text: |-
      absorbers.length > 0 ?
    replacement: |-
      absorbers.length < 0 ?
