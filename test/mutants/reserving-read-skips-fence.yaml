breaks: a reserving attempt waits for the fences of its keys
standsFor: a write of unknown outcome that lands after the third attempt of a later transaction has read its key
killedBy:
  test: test/sim/client/write-fences
  title: does not land after a later reserving commit
edits:
  - file: src/client/calls/call-order.ts
    text: |-
      call.mustAwaitFences = true
    replacement: |-
      call.mustAwaitFences = orderedAfter === call.serial - 1
