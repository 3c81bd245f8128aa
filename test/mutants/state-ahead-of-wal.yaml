breaks: a batch is written to the state database only once it is durable in this node's WAL
standsFor: state whose log entries were lost in a power cut (etcd 13766)
killedBy:
  test: test/store/storage/state-rules
  title: flushes records in order, once their WAL batch is durable
edits:
  - file: src/store/storage/state/write-queue.ts
    text: |-
      if (requiredWalBatch > this.#durableWalBatch) break
    replacement: |-
      if (requiredWalBatch > this.#durableWalBatch + 1) break
