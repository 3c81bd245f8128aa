breaks: balancing never moves a leadership to a less preferred node
standsFor: leaderships that move back and forth between regions
killedBy:
  test: test/store/placement/plan
  title: converges within its limits, never under-replicates, and reduces diversity only when a repair must
edits:
  - file: src/store/placement/leader-rules.ts
    text: |-
      && to.leaderRank <= from.leaderRank
    replacement: |-
      && to.leaderRank >= 0
