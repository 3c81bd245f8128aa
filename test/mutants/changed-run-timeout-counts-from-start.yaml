breaks: a changed runTimeout counts from the round that gets it
standsFor: one deploy that fails all old runs
killedBy:
  test: test/app/runtime/workflows/rounds/options
  title: counts from the next round if it is shortened
edits:
  - file: src/app/model/workflow/reducers/round-options.ts
    text: |-
      at + timeoutMs
    replacement: |-
      run.startedAt + timeoutMs
