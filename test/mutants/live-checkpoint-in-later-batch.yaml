breaks: a tick's commit is atomic with its checkpoint
standsFor: a crash that puts back a coin that has been scored
simulation: realtime
edits:
  - file: src/app/model/entity/live/state.ts
    text: |-
      step.rows.push(...this.checkpoint())
    replacement: |-
      step.rows.push()
