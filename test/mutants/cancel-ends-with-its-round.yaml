breaks: a cancel reaches the next round
standsFor: an import that is cancelled during its last step, and never releases its lock
killedBy:
  simulation: functions
  seed: 1
edits:
  - file: src/app/model/workflow/commands/commands.ts
    text: |-
      ctx.emit('cancelRequested', stopEventOf(ctx))
    replacement: |-
      ctx.emit('cancelRequested', { at: ctx.nowMs })
