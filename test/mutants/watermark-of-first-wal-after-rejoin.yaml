breaks: a node that has rejoined allocates its range watermark
standsFor: a voter that is recreated without its votes after a disk loss
killedBy:
  test: test/sim/ranges/any-majority
  title: a node that has lost its disk gets a new id in the newest range
edits:
  - file: src/store/storage/member-wal.ts
    text: |-
      identity.rejoins.length === 0
    replacement: |-
      identity.rejoins.length >= 0
