breaks: a signal leaves the queue only in the turn that delivers it
standsFor: an acknowledged signal that is neither received nor listed as unread
killedBy:
  test: test/app/runtime/workflows/signals
  title: stay unread if their wait has ended, but the function returns before it receives them
edits:
  - file: src/app/model/workflow/functions/state.ts
    text: |-
      if (node.delivery === 'ready') abandon(run, node)
    replacement: |-
      const matched = state.signals.findIndex(({ name }) => name === node.spec.target)
      if (node.delivery === 'ready' && matched >= 0) state.signals.splice(matched, 1)
      if (node.delivery === 'ready') abandon(run, node)
