breaks: a remaining voter has the state before the outgoing voters delete theirs
standsFor: the last copy of a range deleted after its successor lost its own
edits:
  - file: src/store/replicas/background/membership/membership-changer.ts
    text: |-
      if (replica.mayChangeReplicas && !raft.configuration.voters.includes(replica.id))
    replacement: |-
      if (replica.mayChangeReplicas && leaderState.transferAttempts.count === 0 && !raft.configuration.voters.includes(replica.id))
