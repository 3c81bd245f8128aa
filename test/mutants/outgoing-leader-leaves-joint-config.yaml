breaks: a remaining voter has the state before the outgoing voters delete theirs
standsFor: the last copy of a range deleted after its successor lost its own
killedBy:
  test: test/sim/replication/placement
  title: 'the last intact replica is not removed in favour of a voter that has lost its state (during the joint change: true)'
edits:
  - file: src/store/replicas/background/membership/membership-changer.ts
    text: |-
      if (replica.mayChangeReplicas && !raft.configuration.voters.includes(replica.id))
    replacement: |-
      if (replica.mayChangeReplicas && leaderState.transferAttempts.count === 0 && !raft.configuration.voters.includes(replica.id))
