breaks: a scan waits for the clock of its range if a key may be overdue
standsFor: an expired session in a listing
killedBy:
  test: test/sim/client/overdue-reads
  title: for get
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      if (!this.#deps.mayHaveOverdue(replica, nowMs)) return
    replacement: |-
      if (nowMs > 0) return
