breaks: a run is not deleted while it has undelivered messages
standsFor: retention that looks only at a run's status
killedBy:
  test: test/app/runtime/graphs/owner-faults
  title: a child outlives its retention until its parent has a host to report to
edits:
  - file: src/app/model/workflow/views/deletion.ts
    text: if (message !== undefined)
    replacement: if (message?.bytes === -1)
