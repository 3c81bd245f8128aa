breaks: an id that has rows is in its owner's memory, in the filter of stored ids, or not scanned yet
standsFor: an evicted entity that starts again from its initial state
killedBy:
  test: test/app/runtime/entities/new-ids
  title: if its entity was evicted, while the budget for filters is sufficient
edits:
  - file: src/app/runtime/owner/shard.ts
    text: |-
      this.storedIds.onEvicted(key.id)
    replacement: ''
