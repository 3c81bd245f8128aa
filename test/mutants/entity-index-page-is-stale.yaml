breaks: a page shows every command that was acknowledged before it began
standsFor: an auction that is missing from its list right after it was created
killedBy:
  test: test/sim/entities/catalog
  title: indexes and consumers match the model in the first seeds
edits:
  - file: src/client/scans/at-version.ts
    text: |-
      while (pending.length > 0)
    replacement: |-
      while (pending.length < 0)
