breaks: only a range above the watermark gets a voter without a quorum
standsFor: a voter that is recreated without its votes after a disk loss
killedBy:
  test: test/sim/ranges/any-majority
  title: a node that has lost its disk gets a new id in the newest range
edits:
  - file: src/store/replicas/background/membership/skipped-splits.ts
    text: |-
      range > rangeWatermark
    replacement: |-
      range > 1
