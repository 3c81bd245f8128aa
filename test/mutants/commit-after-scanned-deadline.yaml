breaks: a transaction commits before the deadlines of the rows that it has scanned
standsFor: a transaction that counts a session which an earlier snapshot has shown as expired
killedBy:
  test: test/sim/client/deadlines
  title: does not find it by a scan after a snapshot has hidden it
edits:
  - file: src/client/transactions/read-set.ts
    text: |-
      firstOverdueVersion(page.rows)
    replacement: |-
      firstOverdueVersion([])
