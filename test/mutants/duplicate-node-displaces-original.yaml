breaks: of two processes with the same node id, the connected one stays as long as it sends messages
standsFor: a copy of a node that rejoins and locks out the original
killedBy:
  test: test/store/storage/peer-incarnations
  title: keeps the connected process while it sends frames, even if the other one rejoined
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |-
      if (duplicate !== null) this.#rejectDuplicate({ node, incarnation, duplicate })
    replacement: |-
      if (duplicate !== null && history.rejoins.length === 0) this.#rejectDuplicate({ node, incarnation, duplicate })
