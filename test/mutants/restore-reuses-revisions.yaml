breaks: a restored log starts above every purged one
standsFor: messages that are dropped as duplicates after a restore
killedBy:
  test: test/app/runtime/entities/restore
  title: does not reuse the revisions of its purged log
edits:
  - file: src/app/runtime/owner/repairs/restore.ts
    text: |-
      if (tail === null) machine
    replacement: |-
      if (tail === undefined) machine
