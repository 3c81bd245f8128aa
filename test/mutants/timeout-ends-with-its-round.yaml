breaks: the timeout of a run reaches the next round
standsFor: a run that times out between two rounds, and skips its cleanup
killedBy:
  simulation: functions
  seed: 1
edits:
  - file: src/app/model/workflow/effects/effects.ts
    text: |-
      ctx.emit('timedOut', stopEventOf(ctx))
    replacement: |-
      ctx.emit('timedOut', { at: ctx.nowMs })
