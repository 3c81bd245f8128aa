breaks: the request for a place leaves only once the start has been answered
standsFor: a run that has missed its turn, and waits for ever
killedBy:
  test: test/app/runtime/limits/ordered
  title: starts whose version has no host hold back their keys, and no other
edits:
  - file: src/app/runtime/owner/outbox.ts
    text: |-
      if (after !== undefined) return pending.messages.has(after)
    replacement: |-
      if (after === '') return pending.messages.has(after)
