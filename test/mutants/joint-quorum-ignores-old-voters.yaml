breaks: a joint configuration needs majorities of both the old and the new voters (thesis 4.3)
standsFor: split brain after a membership change during a partition (redis-raft 17, 28, 44)
killedBy:
  test: test/store/raft/reads
  title: '4.3: in a joint configuration both majorities must confirm'
edits:
  - file: src/store/raft/quorum.ts
    text: |-
      return configuration.outgoing.length === 0 ? value : Math.min(value, majorityOf(configuration.outgoing, reached))
    replacement: |-
      return value
  - file: src/store/raft/quorum.ts
    text: |-
      const result = resultOf(configuration.voters, votes)
        if (configuration.outgoing.length === 0 || result === 'lost') return result
        const outgoing = resultOf(configuration.outgoing, votes)
        return outgoing === 'won' ? result : outgoing
    replacement: |-
      return resultOf(configuration.voters, votes)
