breaks: a new release refreshes the entries that came from migrations
standsFor: quiet entities that stay listed with the result of a faulty migration
killedBy:
  test: test/app/runtime/indexes/releases
  title: the entries follow a migration, its correction and its rollback
edits:
  - file: src/app/model/entity/indexes/progress.ts
    text: |-
      usesMigrations && code.release !== release
    replacement: |-
      false
