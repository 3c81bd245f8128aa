breaks: every step that has started is compensated
standsFor: a charge that timed out but went through, and is kept
killedBy:
  test: test/app/runtime/workflows/recovery
  title: has crashed tells the compensation of the running step that its outcome is unknown
edits:
  - file: src/app/model/workflow/steps/compensation.ts
    text: |-
      if (spec.type === 'task') return 'run'
    replacement: |-
      if (spec.type === 'task') return step.status === 'completed' ? 'run' : 'skip'
