breaks: a cancelled attempt keeps its permit until its handler ends
standsFor: two handlers under a concurrency of 1
killedBy:
  test: test/app/runtime/limits/tasks
  title: is held by a cancelled attempt until its handler has ended
edits:
  - file: src/app/model/workflow/reducers/stop.ts
    text: |-
      Boolean(run.permits?.length)
    replacement: |-
      false
