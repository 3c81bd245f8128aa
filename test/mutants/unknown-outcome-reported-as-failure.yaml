breaks: a write that was sent but not answered has an unknown outcome
standsFor: a definite error for a write that was applied
killedBy:
  test: test/client/retries
  title: leads to an unknown outcome if an earlier attempt was not answered
edits:
  - file: src/client/errors.ts
    text: |-
      if (!progress.mutation || progress.unanswered === 0 || error.code === 'CONDITION_FAILED') return error
    replacement: |-
      if (!progress.mutation || isDefinite(error.code) || error.code === 'CONDITION_FAILED') return error
