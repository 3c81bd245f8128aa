breaks: balancing never moves a leadership to a less preferred node
standsFor: leaderships that move back and forth between regions
edits:
  - file: src/store/placement/leader-rules.ts
    text: |-
      && leaderRank <= from.leaderRank
    replacement: |-
      && leaderRank >= 0
