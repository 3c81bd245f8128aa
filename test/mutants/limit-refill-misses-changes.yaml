breaks: a refill sees the waiters that arrived during its read
standsFor: a waiter that is lost in its row
edits:
  - file: src/app/model/limit/limiter.ts
    text: |-
      changes.filter(isWaiterRow)
    replacement: |-
      changes.slice(0, 0).filter(isWaiterRow)
