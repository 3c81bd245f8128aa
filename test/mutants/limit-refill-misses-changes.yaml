breaks: a refill sees the waiters that arrived during its read
standsFor: a waiter that is lost in its row
killedBy:
  test: test/app/model/limit/limiter
  title: grants like one sorted list, however its refills interleave with requests
edits:
  - file: src/app/model/limit/limiter.ts
    text: |-
      changes.filter(isWaiterRow)
    replacement: |-
      changes.slice(0, 0).filter(isWaiterRow)
