breaks: a task keeps its permits while a silent worker may be running it
standsFor: a limit that is exceeded after a takeover
killedBy:
  test: test/app/runtime/load/no-worker
  title: a new owner releases no permit while a silent worker may be using it
edits:
  - file: src/app/runtime/drivers/runs/dispatcher.ts
    text: |-
      .some((name) => this.#isUnaccountedFor(name))
    replacement: |-
      .some(() => false)
