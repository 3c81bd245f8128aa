breaks: only voters count towards a majority
standsFor: non-voters counted in a quorum (YugabyteDB 1.1.9)
killedBy:
  test: test/store/raft/quorum
  title: learners do not count towards majorities
edits:
  - file: src/store/raft/quorum.ts
    text: |-
      const value = majorityOf(configuration.voters, reached)
    replacement: |-
      const value = majorityOf([...configuration.voters, ...configuration.learners], reached, configuration.voters.length)
  - file: src/store/raft/quorum.ts
    text: |-
      function majorityOf(voters: readonly ReplicaId[], reached: (replica: ReplicaId) => number): number {
    replacement: |-
      function majorityOf(voters: readonly ReplicaId[], reached: (replica: ReplicaId) => number, size = voters.length): number {
  - file: src/store/raft/quorum.ts
    text: |-
      const ascending = voters.map(reached).sort((a, b) => a - b)
        return ascending[Math.floor((ascending.length - 1) / 2)]!
    replacement: |-
      const descending = voters.map(reached).sort((a, b) => b - a)
        return descending[Math.floor(size / 2)]!
