breaks: deadlines that did not fit in memory are found again
standsFor: keys that never expire in a large range
edits:
  - file: src/store/replicas/requests/ttl/deadline-queue.ts
    text: |2
          this.horizonMs = Math.min(this.horizonMs, medianMs)
    replacement: ''
