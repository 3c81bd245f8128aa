breaks: a recovery chooses range ids above those whose tombstones were dropped
standsFor: a new range that takes the late messages of an old one
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: a recovery still learns its id, and the generation of its merge
edits:
  - file: src/store/replicas/background/recovery/inventory.ts
    text: |-
      wal.merges.highestForgotten, 
    replacement: |-
      0, 
