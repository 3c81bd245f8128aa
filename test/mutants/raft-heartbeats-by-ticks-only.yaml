breaks: a leader whose ticks fall behind still sends Raft heartbeats on time
standsFor: a saturated node that loses the leaderships of its lightly used ranges
killedBy:
  test: test/sim/ranges/quiescence
  title: keeps its leaderships under occasional puts if it runs every 190 ms
edits:
  - file: src/store/replicas/loop/late-heartbeats.ts
    text: |-
      const LATE_INTERVALS = 2
    replacement: |-
      const LATE_INTERVALS = 2_000
