breaks: a page of changes ends between two commands
standsFor: a watcher that receives half of a transaction and never the rest
edits:
  - file: src/store/replicas/requests/changes/page.ts
    text: |-
      if (change.version !== changes.at(-1)?.version) completeCount = changes.length
    replacement: |-
      completeCount = changes.length
