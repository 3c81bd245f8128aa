breaks: a bulk stop leaves the holders while their waiters cannot be reached
standsFor: a failed terminate after which waiting runs begin
killedBy:
  test: test/app/runtime/limits/bulk-stop
  title: a bulk terminate leaves the holders while runs that may wait for them cannot be reached
edits:
  - file: src/app/runtime/caller/bulk-stop.ts
    text: |-
      if (change.hasUnreachableShard) return
    replacement: |-
      if (change.hasUnreachableShard && holders.length === 0) return
