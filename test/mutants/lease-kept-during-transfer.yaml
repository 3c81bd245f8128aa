breaks: a leader gives up its lease before it transfers leadership
standsFor: lease reads on the old leader while its successor accepts writes
killedBy:
  test: test/store/raft/thesis/3-transfer
  title: '6.4.1: a leader that has started a transfer has no lease for the rest of its term'
edits:
  - file: src/store/raft/transfer.ts
    text: |2
        leader.mayLease = false
    replacement: ''
