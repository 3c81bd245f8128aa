breaks: a shard is released only after its last checkpoints
standsFor: a match that jumps back at every deploy
simulation: realtime
edits:
  - file: src/app/runtime/owner/live/ticker.ts
    text: |-
      if (this.#shard.phase === 'owned') for
    replacement: |-
      if (this.#shard.phase === 'claiming') for
