breaks: a node is rejected if its history lacks the last incarnation that its peers saw
standsFor: a node whose disk was rolled back, and that votes and acknowledges under its old ids
killedBy:
  test: test/store/storage/peer-incarnations
  title: rejects a history that lacks the last known incarnation
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |-
      if (index < 0) throw rollbackError(node, 'in an incarnation that its data directory does not contain')
    replacement: |-
      if (index < 0) return
