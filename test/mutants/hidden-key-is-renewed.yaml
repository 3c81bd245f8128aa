breaks: a write judges deadlines by its version
standsFor: an expired session that comes back under a leader whose clock is behind
killedBy:
  test: test/sim/client/overdue-reads
  title: for expire
edits:
  - file: src/store/replicas/requests/request-handler.ts
    text: |-
      ? versionMs(version) :
    replacement: |-
      ? Math.min(versionMs(version), this.#deps.logTimeMs()) :
