breaks: a page of changes ends between two commands
standsFor: a watcher that receives half of a transaction and never the rest
killedBy:
  test: test/sim/client/watch
  title: receives each write atomically and in order, even after splits have separated its keys and all nodes have restarted
edits:
  - file: src/store/replicas/requests/changes/page.ts
    text: |-
      if (change.version !== changes.at(-1)?.version) completeCount = changes.length
    replacement: |-
      completeCount = changes.length
