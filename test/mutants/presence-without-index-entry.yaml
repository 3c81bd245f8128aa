breaks: an entity with present callers has an entry in the timer index
standsFor: ghosts in a room whose owner and players have vanished together
killedBy:
  test: test/app/runtime/entities/presence
  title: costs no write while it stays connected, with {}
edits:
  - file: src/app/model/entity/pending/pending-work.ts
    text: |-
      if (this.present.size > 0) return 0
    replacement: |-
      if (this.present.size < 0) return 0
