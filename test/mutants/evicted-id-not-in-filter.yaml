breaks: an id that has rows is in its owner's memory, in the filter of stored ids, or not scanned yet
standsFor: an evicted entity that starts again from its initial state
quickSeed: 1
edits:
  - file: src/app/runtime/owner/shard.ts
    text: |-
      this.storedIds.onEvicted(key.id)
    replacement: ''
