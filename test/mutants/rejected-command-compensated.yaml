breaks: a command that was rejected is not compensated
standsFor: a refund of a declined charge
killedBy:
  test: test/app/runtime/graphs/sagas
  title: runs in reverse order, skips a rejected command, and makes the run stuck if it fails
edits:
  - file: src/app/model/workflow/steps/compensation.ts
    text: |-
      if (status === 'completed') return 'run'
    replacement: |-
      if (['completed', 'failed'].includes(status)) return 'run'
