breaks: a partial snapshot from before a merge is dropped
standsFor: a snapshot that resumes into the narrower span
killedBy:
  test: test/store/replicas/merges
  title: a partial snapshot from before a merge is not resumed
edits:
  - file: src/store/replicas/background/snapshots/partial-snapshots.ts
    text: |-
      mergeStateOf(partial.bookkeeping).mergedAt !==
    replacement: |-
      mergeStateOf(bookkeeping).mergedAt !==
