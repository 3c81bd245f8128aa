breaks: a repeated report of a function only gets the current state
standsFor: a turn that is committed twice after a lost reply
killedBy:
  test: test/app/runtime/workflows/fencing
  title: is repeated for any owner, once a job has reported, if it is the same
edits:
  - file: src/app/model/workflow/functions/reports.ts
    text: |-
      report.sequence > job.sequence ? 'new' : 'repeated'
    replacement: |-
      report.sequence >= job.sequence ? 'new' : 'repeated'
  - file: src/app/model/workflow/functions/reports.ts
    text: |-
      turn.node === undefined ? needsFirstTurn(state) : delivered?.delivery === 'ready'
    replacement: |-
      turn.node === undefined ? needsFirstTurn(state) || report.sequence === 1 : delivered?.delivery === 'ready'
