breaks: a follower honours a disconnected leader's lease for an election timeout after its last frame
standsFor: stale lease reads from a leader whose connections are broken
killedBy:
  test: test/store/replicas/failover-clock
  title: the leases of an unreachable node expire 500 ms after its last frame of any kind
edits:
  - file: src/store/replicas/node/quiescence/reachability.ts
    text: |-
      nowMs - atMs < this.#silentMs
    replacement: |-
      nowMs < atMs
