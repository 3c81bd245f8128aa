breaks: a tick's commit is atomic with its checkpoint
standsFor: a crash that puts back a coin that has been scored
killedBy:
  test: test/app/runtime/entities/live
  title: has the checkpoint of a tick as soon as it has its commit
edits:
  - file: src/app/model/entity/live/state.ts
    text: |-
      transition.rows.push(...this.checkpoint())
    replacement: |-
      transition.rows.push()
