breaks: recent calls are checked again after the log has been searched for a duplicate
standsFor: two copies of a call that pass the duplicate check concurrently
killedBy:
  test: test/app/runtime/entities/idempotency
  title: a call runs once if the log is searched for two of its attempts together
edits:
  - file: src/app/runtime/owner/search.ts
    text: |-
      if (found?.has(call.id)) return false
    replacement: |-
      if (found !== null) return false
