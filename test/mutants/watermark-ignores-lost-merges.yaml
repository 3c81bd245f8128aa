breaks: the range watermark covers dropped tombstones once the merged spans are lost
standsFor: a voter of an absorbed range that is recreated without its votes after corruption
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: does not recreate its voter of the absorbed range, even without the meta index
edits:
  - file: src/store/storage/member-wal.ts
    text: |-
      Math.max(watermark, merges.highestForgotten)
    replacement: |-
      Math.max(watermark, 0)
