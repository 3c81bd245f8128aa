breaks: the work of a sleeping app is read again every minute
standsFor: a late commit by a host that was taken for dead
killedBy:
  test: test/platform/runner/runner
  title: costs one read a minute, and is woken if its work cannot be read
edits:
  - file: src/platform/runner/due-tracker.ts
    text: |-
      const ASLEEP_INTERVAL_MS = 60_000
    replacement: |-
      const ASLEEP_INTERVAL_MS = Number.MAX_SAFE_INTEGER
