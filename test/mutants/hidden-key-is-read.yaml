breaks: a get judges deadlines by a time that is not before the clock of its range
standsFor: an expired session that comes back under a leader whose clock is behind
killedBy:
  test: test/sim/client/overdue-reads
  title: for get
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      Math.max(this.#deps.logTimeMs(), versionMs(replica.clock))
    replacement: |-
      this.#deps.logTimeMs()
