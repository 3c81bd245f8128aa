breaks: an initial range is not created again after its tombstone was dropped
standsFor: an absorbed range that returns at a restart
killedBy:
  test: test/store/replicas/dropped-tombstones
  title: a restart does not create it as an initial range
edits:
  - file: src/store/replicas/node/state/open-replicas.ts
    text: |-
      highestForgotten > 0
    replacement: |-
      highestForgotten < 0
