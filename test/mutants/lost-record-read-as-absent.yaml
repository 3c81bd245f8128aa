breaks: a read fails if the key's record may have been lost
standsFor: a corrupt block on a range's only replica that makes acknowledged keys look absent
killedBy:
  test: test/store/storage/gap-filler
  title: deletes local records that the other replica lacks, since a lost tombstone may have shadowed them
edits:
  - file: src/store/storage/state/gaps.ts
    text: |-
      return gaps.length === 0 ? [] : [{ ...lookup, upTo: gaps.map((gap) => gap.upTo).reduce(maxVersion) }]
    replacement: |-
      return gaps.length >= 0 ? [] : [{ ...lookup, upTo: gaps.map((gap) => gap.upTo).reduce(maxVersion) }]
