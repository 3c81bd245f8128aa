breaks: a backup contains every write that was acknowledged before it began
standsFor: a snapshot whose timestamp comes from a single clock
edits:
  - file: src/server/backup/source.ts
    text: |-
      (highest, page) => maxVersion(highest, page.version),
    replacement: |-
      (highest) => highest,
