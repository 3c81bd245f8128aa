breaks: a commit with an unknown outcome is retried unchanged
standsFor: rows that count as written because the first attempt, which lacked them, succeeded
killedBy:
  test: test/app/runtime/entities/commit-faults
  title: a commit is stored although it was queued behind a batch whose reply is lost
edits:
  - file: src/app/runtime/owner/fence.ts
    text: |-
      summary: ShardSummary
    replacement: |-
      summary: ShardSummary
        takeQueuedRows: () => readonly RowWrite[] = () => []
  - file: src/app/runtime/owner/fence.ts
    text: |-
      try {
    replacement: |-
      const withQueuedRows = () => {
            operations.push(...this.takeQueuedRows().map(operationOf))
            return operations
          }
          try {
  - file: src/app/runtime/owner/fence.ts
    text: |-
      db.batch(operations, growingTimeout(attempt)),
    replacement: |-
      db.batch(attempt === 0 ? operations : withQueuedRows(), growingTimeout(attempt)),
  - file: src/app/runtime/owner/commit-batcher.ts
    text: |-
      this.#events = events
    replacement: |-
      this.#events = events
          fence.takeQueuedRows = () => {
            const rows = this.#queued[0]?.rows ?? []
            const all = rows.splice(0)
            rows.push(...all.filter(({ dedupKey }) => dedupKey !== undefined))
            return all.filter(({ dedupKey }) => dedupKey === undefined)
          }
