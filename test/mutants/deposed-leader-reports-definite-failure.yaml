breaks: a write in progress when its leader is deposed has an unknown outcome
standsFor: a definite rejection of a write that the next leader commits
killedBy:
  test: test/sim/client/unknown-outcome
  title: a write in flight when its leader steps down fails with OUTCOME_UNKNOWN, and the next leader may apply it (seed 1)
edits:
  - file: src/store/replicas/requests/request-handler.ts
    text: |-
      failure('OUTCOME_UNKNOWN', `range ${range} lost its leader while the write was being replicated`, { routes }),
    replacement: |-
      failure('OVERLOADED', `range ${range} lost its leader while the write was being replicated`, { routes }),
