breaks: a follower acknowledges an append only once it is on disk
standsFor: a write acknowledged before the fsync (etcd 14370, NATS 2.12.1)
killedBy:
  test: test/store/raft/replication
  title: '3.8: a follower acknowledges only written entries'
edits:
  - file: src/store/raft/raft.ts
    text: |-
      if (isDurable && matchIndex <= core.writes.persistedIndex) core.outbox.sendNow(message)
    replacement: |-
      if (isDurable && matchIndex <= core.log.lastIndex) core.outbox.sendNow(message)
