breaks: an index change takes effect after all leases of the old descriptor
standsFor: an old program that skips a new index
killedBy:
  test: test/sim/client/tables
  title: reports progress, resumes after an interruption, and includes the writes of an old program
edits:
  - file: src/client/tables/migration.ts
    text: |-
      return change(stored, before + LEASE)
    replacement: |-
      return change(stored, before + LEASE * 0)
