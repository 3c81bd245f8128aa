breaks: a query is answered only if no newer owner of its shard has committed
standsFor: a replaced owner that keeps answering from memory
killedBy:
  test: test/app/runtime/entities/hosts
  title: is not served from the memory of a host that has unknowingly lost the shard
edits:
  - file: src/app/runtime/owner/ownership-checker.ts
    text: |-
      if (epoch !== undefined && this.#epochs.get(shard) === epoch) confirmed(shard)
    replacement: |-
      if (epoch !== undefined && this.#epochs.has(shard)) confirmed(shard)
