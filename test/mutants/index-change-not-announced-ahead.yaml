breaks: an index change takes effect after all leases of the old descriptor
standsFor: an old program that skips a new index
edits:
  - file: src/client/tables/migration.ts
    text: |-
      return change(stored, before + LEASE)
    replacement: |-
      return change(stored, before + LEASE * 0)
