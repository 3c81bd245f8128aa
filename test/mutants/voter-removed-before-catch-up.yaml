breaks: a voter is removed only once its replacement has caught up
standsFor: a range with two copies while the third is still being sent
killedBy:
  test: test/store/replicas/next-change
  title: 'with rule bytes, target [1,2,4] and responsive replicas [1,2,3], enters a joint configuration: false'
edits:
  - file: src/store/replicas/background/membership/next-move.ts
    text: |-
      if (next.length < goal.voters.length || outgoing.length + incoming.length === 0) return null
    replacement: |-
      if (nodesToAdd(view.descriptor, goal).length > 0 || outgoing.length + incoming.length === 0) return null
