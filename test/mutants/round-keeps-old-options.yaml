breaks: each round takes its options from the deployed code
standsFor: "a subscriber who keeps onFailure: 'fail' for ever"
killedBy:
  test: test/app/runtime/workflows/rounds/options
  title: cleanupTimeout changes in the next round
edits:
  - file: src/app/model/workflow/reducers/turn-reducer.ts
    text: |-
      applyRoundOptions(run, turn.options, at)
    replacement: |-
      {}
