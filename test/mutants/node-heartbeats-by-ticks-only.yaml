breaks: a slow node still sends heartbeats on time
standsFor: a healthy node that loses all its leaderships
killedBy:
  test: test/store/replicas/node-heartbeats
  title: a heartbeat becomes due in real time if ticks fall behind
edits:
  - file: src/store/replicas/node/quiescence/node-heartbeats.ts
    text: |-
      tick % limits.heartbeatTicks === 0 || monotonicMs() >= this.#nextHeartbeatMs || this.reachability.hasSilent(tick)
    replacement: |-
      tick % limits.heartbeatTicks === 0 || this.reachability.hasSilent(tick)
