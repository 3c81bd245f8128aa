breaks: a read is answered only after a majority has confirmed the leader
standsFor: a stale read after a process pause
killedBy:
  test: test/store/raft/reads
  title: '6.4: a leader confirms no read before it has committed in its own term'
edits:
  - file: src/store/raft/leader.ts
    text: |-
      core.outbox.confirmReads(leader.reads.confirm(confirmedRound(core, leader)))
    replacement: |-
      core.outbox.confirmReads(leader.reads.confirm(leader.reads.lastRound))
