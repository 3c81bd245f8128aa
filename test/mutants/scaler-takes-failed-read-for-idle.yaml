breaks: a failed read of an app's work is repeated
standsFor: an app that sleeps through its work after a store outage
killedBy:
  test: test/platform/runner/runner
  title: costs one read a minute, and is woken if its work cannot be read
edits:
  - file: src/platform/runner/due-tracker.ts
    text: |-
      throw error
    replacement: |-
      this.due = { atMs: Number.POSITIVE_INFINITY, reason: String(error) }
