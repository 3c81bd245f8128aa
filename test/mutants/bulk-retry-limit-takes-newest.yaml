breaks: a bulk retry with a limit takes the first runs of an ordered queue
standsFor: a retry in portions that delivers the last messages first
killedBy:
  test: test/app/runtime/limits/bulk-order
  title: keeps the order in several calls with a limit
edits:
  - file: src/app/runtime/caller/bulk-repeat.ts
    text: |-
      filter.limit === undefined ? queues :
    replacement: |-
      filter.limit !== 0 ? queues :
