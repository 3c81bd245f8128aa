breaks: a read of an index shows every acknowledged command
standsFor: a list that lacks what the user has just created
killedBy:
  test: test/app/runtime/indexes/reads
  title: shows each acknowledged command through a host that has not run it
edits:
  - file: src/client/scans/at-version.ts
    text: |-
      while (pending.length > 0)
    replacement: |-
      while (pending.length < 0)
