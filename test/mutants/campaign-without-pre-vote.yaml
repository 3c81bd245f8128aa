breaks: one fault raises the term by at most two
standsFor: a partitioned node that deposes the leader when it reconnects
killedBy:
  test: test/store/raft/transcripts
  title: 'transcript: election: pre-vote, votes persisted before they are sent, then the no-op entry'
edits:
  - file: src/store/raft/election.ts
    text: |-
      else becomePreCandidate(core)
    replacement: |-
      else becomeCandidate(core, { transfer: false })
