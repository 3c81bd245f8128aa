breaks: nothing is locked unless the home range has answered recently
standsFor: an outage of one range that spreads to others
killedBy:
  test: test/client/two-phase-commit
  title: locks nothing while its home range does not answer
edits:
  - file: src/client/transactions/commit-coordinator.ts
    text: |-
      const HOME_ANSWERED_MS = 1_000
    replacement: |-
      const HOME_ANSWERED_MS = Number.POSITIVE_INFINITY
