breaks: the key of an inline step depends on what its function has received
standsFor: a charge that gets the key of another order after a restore
killedBy:
  test: test/app/runtime/workflows/restored-keys/table
  title: an inline step after another result
edits:
  - file: src/app/runtime/worker/functions/step-causes.ts
    text: |-
      digest(this.round, this.#history, name)
    replacement: |-
      digest(this.round, name)
