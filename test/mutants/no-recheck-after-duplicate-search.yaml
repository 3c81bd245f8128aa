breaks: recent calls are checked again after the log has been searched for a duplicate
standsFor: two copies of a call that pass the duplicate check concurrently
killedBy:
  test: test/app/runtime/entities/idempotency
  title: runs a call once if two attempts are looked up together
edits:
  - file: src/app/runtime/owner/search.ts
    text: |-
      if (found?.has(call.id)) return false
    replacement: |-
      if (found !== null) return false
