breaks: an interrupted snapshot resumes from the part already received
standsFor: a range above 20 GB that is never replicated because its snapshot restarts every ten minutes
killedBy:
  test: test/store/replicas/snapshot-stream
  title: is not resumed by an older snapshot, which may need outcomes that the first had expired
edits:
  - file: src/store/replicas/background/snapshots/partial-snapshots.ts
    text: |-
      if (!isAhead(partial)) return this.drop(partial)
    replacement: |-
      if (isAhead(partial)) return this.drop(partial)
