breaks: a write in progress when its leader is deposed has an unknown outcome
standsFor: a definite rejection of a write that the next leader commits
edits:
  - file: src/store/replicas/requests/request-handler.ts
    text: |-
      failure('OUTCOME_UNKNOWN', `range ${range} lost its leader while the write was being replicated`, { routes }),
    replacement: |-
      failure('OVERLOADED', `range ${range} lost its leader while the write was being replicated`, { routes }),
