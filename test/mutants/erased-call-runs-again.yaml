breaks: the retry of an erased call does not run
standsFor: an erasure that forgets which calls have run
killedBy:
  test: test/app/runtime/erasure/history
  title: does not run the retry of a call with a timed key on a living entity
edits:
  - file: src/app/runtime/owner/calls/log-search.ts
    text: 'new Set(erased.calls)'
    replacement: 'new Set<number>()'
