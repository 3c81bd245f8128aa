breaks: of two processes with the same node id, the connected one stays as long as it sends messages
standsFor: a copy of a node that rejoins and locks out the original
edits:
  - file: src/store/storage/peer-incarnations.ts
    text: |-
      if (duplicate !== null) this.#rejectDuplicate({ node, incarnation, duplicate })
    replacement: |-
      if (duplicate !== null && history.rejoins.length === 0) this.#rejectDuplicate({ node, incarnation, duplicate })
