breaks: a leader gives up its lease before it transfers leadership
standsFor: lease reads on the old leader while its successor accepts writes
edits:
  - file: src/store/raft/transfer.ts
    text: |2
        leader.mayLease = false
    replacement: ''
