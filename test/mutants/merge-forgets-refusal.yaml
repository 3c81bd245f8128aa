breaks: a range that has refused a seal never retires for it
standsFor: a delayed duplicate that succeeds after the attempt was given up
killedBy:
  test: test/store/kv/merge.model
  title: keeps its invariants, even where a lagging replica comes to overlap a newer one
edits:
  - file: src/store/kv/merge.ts
    text: |-
      if (decisionOn(command.seal, range) !== 'undecided') return null
    replacement: |-
      if (isRetired(range)) return null
