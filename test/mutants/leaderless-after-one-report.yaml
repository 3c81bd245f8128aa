breaks: leases are ignored only if every other electable replica has reported that it is not the leader
standsFor: a vote right after a restart, while another voter still leads under its lease
killedBy:
  test: test/store/raft/thesis/6-leaderless
  title: 1 restarted replicas elect a leader immediately
edits:
  - file: src/store/raft/leaderless.ts
    text: |-
      return configurations.electable.every((id) => id === self || (leaderlessPeers.get(id)?.term ?? -1) >= term)
    replacement: |-
      return configurations.electable.some((id) => id !== self && (leaderlessPeers.get(id)?.term ?? -1) >= term)
