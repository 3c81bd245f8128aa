breaks: a range watermark holds only for its block of ids
standsFor: a voter that is recreated without its votes after a rejoin through fenced nodes
killedBy:
  test: test/sim/ranges/watermark
  title: a survivor that rejoins through the lost nodes does not reuse its replica id
edits:
  - file: src/store/replicas/background/membership/skipped-splits.ts
    text: |-
      watermark === META_RANGE
    replacement: |-
      watermark >= META_RANGE
