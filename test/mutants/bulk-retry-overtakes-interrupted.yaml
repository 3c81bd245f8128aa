breaks: a bulk retry waits for the runs that are on their way into its queues
standsFor: a second retry that overtakes the last run of an interrupted one
killedBy:
  test: test/app/runtime/limits/bulk-order
  title: a second retry waits until the last run of an interrupted one has its place
edits:
  - file: src/app/runtime/caller/bulk-repeat.ts
    text: |-
      !queues.has(queue)) return
    replacement: |-
      queues.has(queue)) return
