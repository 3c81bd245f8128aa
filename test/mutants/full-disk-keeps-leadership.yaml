breaks: a leader whose disk is full transfers leadership to a voter with free space
standsFor: one full disk out of three that stops all writes permanently
killedBy:
  test: test/sim/disk-faults/corrupt-or-full
  title: 'on the leader does not stop writes: another node takes over, and stays leader after space is freed'
edits:
  - file: src/store/replicas/node/disk-space.ts
    text: |-
      for (const replica of replicas.values()) if (replica.isLeader) this.#transferLeadership(replica)
    replacement: |-
      for (const replica of replicas.values()) if (replica.isLeader && replica.range === 0) this.#transferLeadership(replica)
