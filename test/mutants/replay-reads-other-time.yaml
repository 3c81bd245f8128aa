breaks: a replayed turn has the time of the recorded one
standsFor: a deadline that moves with every replay
killedBy:
  test: test/app/runtime/workflows/execution.property
  title: agrees with one call on plain promises, however often it is replayed and in whatever order its steps end
edits:
  - file: src/app/runtime/worker/functions/execution.ts
    text: |-
      this.#runTurn(recorded.at, recorded.outcome, recorded)
    replacement: |-
      this.#runTurn(this.nowMs || recorded.at, recorded.outcome, recorded)
