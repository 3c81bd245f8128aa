breaks: the tombstones of absorbed ranges are dropped
standsFor: a WAL that grows for as long as a queue is in use
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: a recovery still learns its id, and the generation of its merge
edits:
  - file: src/store/replicas/background/merges/tombstone-collector.ts
    text: |-
      const forgotten = absorbed.map
    replacement: |-
      const forgotten = absorbed.slice(0, 0).map
