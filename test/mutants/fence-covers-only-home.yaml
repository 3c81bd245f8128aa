breaks: reads in all ranges of a commit of unknown outcome wait for its fence
standsFor: a snapshot or follower read that misses a commit which a later get shows
killedBy:
  test: test/sim/client/write-fences
  title: does not land after a later follower get
edits:
  - file: src/client/calls/call-order.ts
    text: |-
      (stepOf?.body ?? body) as WriteBody
    replacement: |-
      body
