breaks: a cursor from before a merge must have the digest of one of the merged ranges
standsFor: a rollback that a watch does not notice
killedBy:
  test: test/sim/ranges/merges
  title: does not resume from a cursor with a history that none of them had
edits:
  - file: src/store/replicas/requests/changes/watches.ts
    text: |-
      digests.includes(unverified.digest) ?
    replacement: |-
      digests.length > 0 ?
