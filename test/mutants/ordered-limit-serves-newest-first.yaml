breaks: an ordered limit serves its waiters by arrival
standsFor: a webhook that overtakes the ones that wait
killedBy:
  simulation: releases
  seed: 5
edits:
  - file: src/app/model/limit/queue.ts
    text: |-
      queue.arrivals + 1, queue.arrivals, ORDERED_FLOW
    replacement: |-
      1_000_000 - queue.arrivals, queue.arrivals, ORDERED_FLOW
