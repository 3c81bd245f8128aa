breaks: a deploy refuses a workflow that has migrations
standsFor: open runs that silently stay on the old version
killedBy:
  test: test/platform/deploy/replay
  title: cannot be deployed again, and goes on serving
edits:
  - file: src/platform/deploy/operations.ts
    text: |-
      expectNoMigrations(manifest.tasks)
    replacement: |-
      void manifest
