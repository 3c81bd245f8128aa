breaks: a split does not create a child whose tombstone was dropped
standsFor: a voter that is recreated without its votes
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: its split does not recreate it when a snapshot from before that split is replayed
edits:
  - file: src/store/replicas/background/merges/tombstone-collector.ts
    text: |-
      range.range <= this.#deps.wal.merges.highestForgotten
    replacement: |-
      range.range < 0
