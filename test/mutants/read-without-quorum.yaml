breaks: a read is answered only after a majority has confirmed the leader
standsFor: a stale read after a process pause
edits:
  - file: src/store/raft/leader.ts
    text: |-
      core.outbox.confirmReads(leader.reads.confirm(confirmedRound(core, leader)))
    replacement: |-
      core.outbox.confirmReads(leader.reads.confirm(leader.reads.lastRound))
