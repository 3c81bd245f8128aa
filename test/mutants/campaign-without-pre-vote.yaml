breaks: one fault raises the term by at most two
standsFor: a partitioned node that deposes the leader when it reconnects
edits:
  - file: src/store/raft/election.ts
    text: |-
      else becomePreCandidate(core)
    replacement: |-
      else becomeCandidate(core, { transfer: false })
