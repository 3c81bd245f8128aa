breaks: a bulk retry starts an entity's runs in the order in which it has sent them
standsFor: failed messages that are delivered in any order, so that an old update overwrites a new one
killedBy:
  test: test/app/runtime/limits/bulk-order
  title: runs that were retried too early, and have failed again, still go first
edits:
  - file: src/app/runtime/caller/bulk-repeat.ts
    text: |-
      b.revision - a.revision || b.position - a.position
    replacement: |-
      b.id.localeCompare(a.id)
