breaks: no backup shows a message as delivered but not sent
standsFor: a snapshot across shards that shows an effect without its cause
killedBy:
  test: test/sim/recovery/backup
  title: commits the sending, delivery and acknowledgement of a message at increasing versions, despite clock skew
edits:
  - file: src/app/runtime/routing/channel.ts
    text: |-
      if (seen > this.#lastSentVersion) this.send(['seen', seen])
    replacement: |-
      if (seen < this.#lastSentVersion) this.send(['seen', seen])
