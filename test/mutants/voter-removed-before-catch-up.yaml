breaks: a voter is removed only once its replacement has caught up
standsFor: a range with two copies while the third is still being sent
edits:
  - file: src/store/replicas/background/membership/next-move.ts
    text: |-
      if (next.length < goal.voters.length || outgoing.length + incoming.length === 0) return null
    replacement: |-
      if (nodesToAdd(view.descriptor, goal).length > 0 || outgoing.length + incoming.length === 0) return null
