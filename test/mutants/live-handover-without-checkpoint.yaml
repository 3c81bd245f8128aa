breaks: a shard is released only after its last checkpoints
standsFor: a match that jumps back at every deploy
killedBy:
  test: test/app/runtime/entities/live
  title: loses no tick in a handover
edits:
  - file: src/app/runtime/owner/live/ticker.ts
    text: |-
      if (this.#shard.phase === 'owned') for
    replacement: |-
      if (this.#shard.phase === 'claiming') for
