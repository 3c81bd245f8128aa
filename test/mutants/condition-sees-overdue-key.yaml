breaks: a condition waits for the delete of an overdue key
standsFor: an expired token that is still accepted
killedBy:
  test: test/sim/client/ttl
  title: is gone for gets, conditions, increments and deletes from its deadline on
edits:
  - file: src/store/kv/ttl.ts
    text: |-
      if (current !== null && isOverdue(current, command.logTimeMs)) overdue.push({ key, version: current.version })
    replacement: |-
      if (current !== null && isOverdue(current, 0)) overdue.push({ key, version: current.version })
