breaks: garbage that waits for a sync is collected after it, even without further writes
standsFor: disk space that an idle range never frees
killedBy:
  test: test/store/replicas/garbage-collector
  title: revisits deferred tombstones after a sync, even if the range is idle
edits:
  - file: src/store/replicas/background/gc/garbage-collector.ts
    text: |2
              if (hasDeferred) this.#awaitingSync.add(replica)
    replacement: ''
