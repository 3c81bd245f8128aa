breaks: a full queue loses no request
standsFor: a step that waits for ever behind a long backlog
killedBy:
  test: test/app/model/limit/limiter
  title: grants like one sorted list, however its refills interleave with requests
edits:
  - file: src/app/model/limit/limiter.ts
    text: |-
      putRow(ctx, queue.front.at(-1)!)
    replacement: |-
      void queue
