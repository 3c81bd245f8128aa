breaks: a late message creates no replica of an absorbed range, even if the meta index is outdated
standsFor: a voter that is recreated without its votes
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: a removed replica never returns after a skipped split, or it could vote twice
edits:
  - file: src/store/replicas/background/merges/tombstone-collector.ts
    text: |-
      this.#durable.isAbsorbed(range) || this
    replacement: |-
      this
