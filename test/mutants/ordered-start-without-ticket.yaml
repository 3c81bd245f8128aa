breaks: the entity that starts a run under an ordered limit requests its place
standsFor: a burst of webhooks that arrives in any order
killedBy:
  simulation: workflows
  seed: 5
edits:
  - file: src/app/model/workflow/effects/tickets.ts
    text: |-
      if (ticket?.limit === id) ctx.emit('permitRequested', { at: ctx.nowMs, ...ticket })
    replacement: |-
      if (ticket?.limit === id) return
