breaks: a search lists each run once
standsFor: an order that shows both as running and as completed
edits:
  - file: src/app/runtime/storage/inspect/runs.ts
    text: |-
      REMEMBERED_RUNS_MAX = 100_000
    replacement: |-
      REMEMBERED_RUNS_MAX = 0
killedBy:
  test: test/app/runtime/workflows/listing
  title: a run that ends during the search appears once among all runs
