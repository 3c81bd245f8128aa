breaks: a condition waits for the delete of an overdue key
standsFor: an expired token that is still accepted
edits:
  - file: src/store/kv/ttl.ts
    text: |-
      if (current !== null && isOverdue(current, command.logTimeMs)) overdue.push({ key, version: current.version })
    replacement: |-
      if (current !== null && isOverdue(current, 0)) overdue.push({ key, version: current.version })
