breaks: an append is accepted only if the term of the previous entry matches (thesis 3.5)
standsFor: a follower that appends new entries after those of a deposed leader
killedBy:
  test: test/store/raft/replication
  title: '3.5: a rejection names the last entry whose term is not later than that of the rejected one'
edits:
  - file: src/store/raft/follower.ts
    text: |-
      return previousIndex <= core.log.lastIndex && core.log.term(previousIndex) === previousTerm
    replacement: |-
      return previousIndex <= core.log.lastIndex && previousTerm <= core.term
