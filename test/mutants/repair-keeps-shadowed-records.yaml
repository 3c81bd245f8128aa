breaks: the records received in a repair replace all other records of their keys
standsFor: a deleted key that returns after a repair because the sender has garbage-collected the tombstone
killedBy:
  test: test/store/storage/gap-filler
  title: deletes local records that the other replica lacks, since a lost tombstone may have shadowed them
edits:
  - file: src/store/storage/state/gap-filler.ts
    text: |-
      const shouldKeep = (key: Uint8Array): boolean => versionOf(key) > upTo || kept.has(binaryString(key))
    replacement: |-
      const shouldKeep = (key: Uint8Array): boolean => true
