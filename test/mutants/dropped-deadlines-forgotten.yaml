breaks: deadlines that did not fit in memory are found again
standsFor: keys that never expire in a large range
killedBy:
  test: test/sim/client/ttl
  title: expires after a split and a restart, even if the deadlines do not fit in memory
edits:
  - file: src/store/replicas/requests/ttl/deadline-queue.ts
    text: |2
          this.horizonMs = Math.min(this.horizonMs, medianMs)
    replacement: ''
