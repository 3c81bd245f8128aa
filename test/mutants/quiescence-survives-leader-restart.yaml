breaks: a follower stays quiescent only while the leader's incarnation is unchanged
standsFor: a range that stays quiescent after its leader lost its disk
edits:
  - file: src/store/raft/quiescence.ts
    text: |-
      if (incarnation !== null) return incarnation === quiescedLeaderIncarnation
    replacement: |-
      if (incarnation !== null) return quiescedLeaderIncarnation !== null
