breaks: an entry of an earlier term is committed only through an entry of the leader's own term (thesis 3.6.2)
standsFor: "figure 8 of the Raft paper: a later leader replaces a committed entry"
killedBy:
  test: test/store/raft/replication
  title: "3.6.2: an entry of an earlier term is committed only together with one of the leader's term (figure 3.7)"
edits:
  - file: src/store/raft/replication.ts
    text: |-
      if (index > core.commit && core.log.term(index) === core.term) commitAsLeader(core, leader, index)
    replacement: |-
      if (index > core.commit) commitAsLeader(core, leader, index)
