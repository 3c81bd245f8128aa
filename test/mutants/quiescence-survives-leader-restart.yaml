breaks: a follower stays quiescent only while the leader's incarnation is unchanged
standsFor: a range that stays quiescent after its leader lost its disk
killedBy:
  test: test/store/raft/quiescence/quiescence
  title: quiescence keeps a leader, safe leases and stable terms with 3 replicas, 3 steps and 1 faults
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (incarnation !== null) return incarnation === quiescedLeaderIncarnation
    replacement: |-
      if (incarnation !== null) return quiescedLeaderIncarnation !== null
