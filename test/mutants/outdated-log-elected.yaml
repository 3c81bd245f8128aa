breaks: a voter compares logs by last term first, and only then by length (thesis 3.6.1)
standsFor: a leader that is elected for its long log but lacks committed entries
killedBy:
  test: test/store/raft/election
  title: '3.6.1: a candidate with an older last term gets the vote: false'
edits:
  - file: src/store/raft/election.ts
    text: |-
      if (candidate.lastTerm !== log.lastTerm) return candidate.lastTerm > log.lastTerm
    replacement: |-
      if (candidate.lastTerm > log.lastTerm) return true
