breaks: a follower acknowledges only entries that are known to match the leader's log
standsFor: another leader's entries counted towards a quorum
killedBy:
  test: test/store/raft/reads
  title: a follower answers a heartbeat only when its term is on disk
edits:
  - file: src/store/raft/follower.ts
    text: |-
      maybeQuiesceFollower(core, message)
    replacement: |-
      core.outbox.acknowledge(message.from, lastIndex)
        maybeQuiesceFollower(core, message)
