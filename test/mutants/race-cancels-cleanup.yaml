breaks: ctx.nonCancellable protects its steps from the races around it
standsFor: the loser of a race that never releases what it holds
killedBy:
  simulation: functions
  seed: 8
edits:
  - file: src/app/runtime/worker/functions/scopes.ts
    text: |-
      this.#run({ branches: [],
    replacement: |-
      this.#run({ branches: this.current.branches,
