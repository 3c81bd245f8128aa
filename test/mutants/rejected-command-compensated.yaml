breaks: a command that was rejected is not compensated
standsFor: a refund of a declined charge
edits:
  - file: src/app/model/workflow/compensation.ts
    text: |-
      if (status === 'completed') return 'run'
    replacement: |-
      if (['completed', 'failed'].includes(status)) return 'run'
