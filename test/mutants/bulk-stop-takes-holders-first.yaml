breaks: a bulk stop takes the holders of a permit after its waiters
standsFor: a cancel of a backlog that starts some of its runs
killedBy:
  test: test/app/runtime/limits/bulk-stop
  title: "starts no run that waits for a run's limit"
edits:
  - file: src/app/runtime/caller/bulk-stop.ts
    text: |-
      claims.held.length > 0
    replacement: |-
      claims.held.length > 9
