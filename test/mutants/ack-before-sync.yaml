breaks: a follower acknowledges an append only once it is on disk
standsFor: a write acknowledged before the fsync (etcd 14370, NATS 2.12.1)
quickSeed: 1
edits:
  - file: src/store/raft/raft.ts
    text: |-
      if (isDurable && matchIndex <= core.writes.persistedIndex) core.outbox.sendNow(message)
    replacement: |-
      if (isDurable && matchIndex <= core.log.lastIndex) core.outbox.sendNow(message)
