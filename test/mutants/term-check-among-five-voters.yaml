breaks: one other voter confirms a read only if the two are a majority
standsFor: a stale read in the minority of a partition
killedBy:
  test: test/sim/ranges/term-checks
  title: is confirmed by a round among five voters, where one other voter is no majority
edits:
  - file: src/store/raft/raft.ts
    text: |-
      return voters.length === 3 &&
    replacement: |-
      return voters.length >= 3 &&
