breaks: no backup shows a message as delivered but not sent
standsFor: a snapshot across shards that shows an effect without its cause
edits:
  - file: src/app/runtime/routing/channel.ts
    text: |-
      if (seen > this.#lastSentVersion) this.send(['seen', seen])
    replacement: |-
      if (seen < this.#lastSentVersion) this.send(['seen', seen])
