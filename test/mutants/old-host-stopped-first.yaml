breaks: an old host stops only when its replacement is ready
standsFor: downtime at every deploy
killedBy:
  test: test/platform/runner/runner
  title: backs off from hosts that crash, and keeps the earlier host
edits:
  - file: src/platform/runner/plan.ts
    text: |-
      : serving).slice(0, count - ready)
    replacement: |-
      : serving).slice(0, count - current.length)
