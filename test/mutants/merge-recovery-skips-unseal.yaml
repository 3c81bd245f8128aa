breaks: a recovery ends the merge of the left neighbour before it replaces a range
standsFor: a late absorb that gives keys a second owner
edits:
  - file: src/common/range/recovery/plan.ts
    text: |-
      absorbers.length > 0 ?
    replacement: |-
      absorbers.length < 0 ?
