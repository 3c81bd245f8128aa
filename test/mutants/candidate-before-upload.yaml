breaks: a release becomes the candidate only when it is completely stored
standsFor: a runner that loads half a bundle
killedBy:
  test: test/platform/deploy/release-data
  title: a chunk outlives the release that uploaded it, and goes with the last one that uses it
edits:
  - file: src/platform/deploy/operations.ts
    text: |-
      ({ lastReserved }) => ({ lastReserved: lastReserved + 1, candidate: null }),
    replacement: |-
      ({ lastReserved }) => ({ lastReserved: lastReserved + 1, candidate: lastReserved + 1 }),
