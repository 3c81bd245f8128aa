breaks: no run of an ordered queue is restarted after one that has refused
standsFor: a forced second restart that delivers an old message last
killedBy:
  test: test/app/runtime/limits/bulk-order
  title: no run goes ahead of one that refuses its restart, but other queues go on
edits:
  - file: src/app/runtime/caller/bulk-repeat.ts
    text: |-
      if (!isDone) return
    replacement: |-
      if (!isDone && at < 0) return
