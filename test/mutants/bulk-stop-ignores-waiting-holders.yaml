breaks: a bulk stop takes a run that waits with a permit after those that wait for that permit
standsFor: a cancel that starts runs which needed only one more limit
killedBy:
  test: test/app/runtime/limits/bulk-stop
  title: starts no run that waits for a step's limit that sleeping runs hold
edits:
  - file: src/app/runtime/caller/bulk-stop.ts
    text: |-
      unawaited.length > 0 ? unawaited : holders
    replacement: |-
      unawaited.length < 0 ? unawaited : holders
