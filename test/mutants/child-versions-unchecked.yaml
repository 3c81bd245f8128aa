breaks: a child is refused if it would use another version of a task
standsFor: the output of an old task that is passed to a new one
killedBy:
  test: test/app/runtime/graphs/versions
  title: waits for a rollback if the deploy raises only the task
edits:
  - file: src/app/model/workflow/definitions/definition.ts
    text: |-
      expectPinnedVersions(built.graph.nodes, pins, hosted.versions)
    replacement: |-
      expectPinnedVersions([], pins, hosted.versions)
