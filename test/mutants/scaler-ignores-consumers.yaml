breaks: a sleeping app wakes for consumer lag
standsFor: events that are consumed only after the next call
killedBy:
  test: test/platform/runner/runner
  title: for the lag of the consumer reader, even if its host has crashed
edits:
  - file: src/app/runtime/diagnostics/next-due.ts
    text: |-
      return hasWork ? { atMs: 0, reason: `the lag of the consumer ${consumer.type}` } : NOTHING_DUE
    replacement: |-
      return hasWork && status.lag < 0 ? { atMs: 0, reason: `the lag of the consumer ${consumer.type}` } : NOTHING_DUE
