breaks: a follower honours a disconnected leader's lease for an election timeout after its last frame
standsFor: stale lease reads from a leader whose connections are broken
killedBy:
  test: test/store/replicas/failover-clock
  title: the leases of an unreachable node expire 500 ms after its last frame of any kind
edits:
  - file: src/store/replicas/node/quiescence/reachability.ts
    text: |-
      if (!this.#heartbeats.has(node) && this.#nowMs() - atMs >= this.#silentMs) this.#lastFrameMs.delete(node)
    replacement: |-
      if (!this.#heartbeats.has(node) && this.#nowMs() >= atMs) this.#lastFrameMs.delete(node)
