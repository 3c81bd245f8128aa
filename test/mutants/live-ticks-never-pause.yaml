breaks: ticks pause while a write has been waiting for two seconds
standsFor: a host without a store that plays on, and loses the whole match
killedBy:
  test: test/app/runtime/entities/live
  title: pause when a write has waited for two seconds, and go on once the store is back
edits:
  - file: src/app/runtime/owner/live/ticker.ts
    text: |-
      const WRITE_WAIT_MS_MAX = 2_000
    replacement: |-
      const WRITE_WAIT_MS_MAX = 2_000_000
