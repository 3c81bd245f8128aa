breaks: a vote is sent only once it is on disk (thesis 3.8)
standsFor: two votes in one term after a restart, and so two leaders
killedBy:
  test: test/store/raft/transcripts
  title: 'transcript: election: pre-vote, votes persisted before they are sent, then the no-op entry'
edits:
  - file: src/store/raft/core.ts
    text: |-
      if (this.isHardStateDurable) this.outbox.sendNow(message)
          else this.outbox.sendAfterPersist(message)
    replacement: |-
      this.outbox.sendNow(message)
