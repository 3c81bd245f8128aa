breaks: a sleeping app wakes for its timer index
standsFor: timers that never fire after scaling to zero
killedBy:
  test: test/platform/runner/runner
  title: will wake for a timer or message of note/a
edits:
  - file: src/app/runtime/diagnostics/next-due.ts
    text: |-
      this.#first(keys.index(shard, 'timers'), parseTimerKey),
    replacement: |-
      this.#first(keys.index(shard, 'suspended'), parseTimerKey),
