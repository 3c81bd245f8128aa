breaks: a watch stops trusting a boundary once its left neighbour has merged
standsFor: a batch that is delivered in two parts
killedBy:
  test: test/client/change-merger
  title: is delivered whole if the boundary is gone
edits:
  - file: src/client/changes/merger.ts
    text: |-
      reportedAt < mergedAt ? LAST_VERSION : splitVersion
    replacement: |-
      reportedAt + mergedAt < 0 ? LAST_VERSION : splitVersion
