breaks: a node is not ready while a range counts on a voter that the node does not have
standsFor: a node that is ready before it has the ranges that were split off while it was down
killedBy:
  test: test/sim/replication/readiness
  title: a node is not ready while it lacks a range that was split off when it was down
edits:
  - file: src/store/replicas/node/catch-up.ts
    text: |-
      if (voter === undefined) continue
    replacement: |-
      if (voter === undefined || !replicas.has(range)) continue
