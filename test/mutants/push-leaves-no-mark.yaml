breaks: a push keeps a late commit out
standsFor: a commit after its participants have rolled back
killedBy:
  test: test/sim/client/write-fences
  title: is refused once a later get has returned
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      if (sessions.lookup(origin) === null && !sessions.isExpired(origin)) {
    replacement: |-
      if (sessions.lookup(origin) === null && sessions.isExpired(origin)) {
