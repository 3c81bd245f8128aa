breaks: a run matches only if it has all labels of the filter
standsFor: a bulk repair that reaches another tenant
killedBy:
  test: test/app/runtime/workflows/labels
  title: finds what a plain filter finds, across pages of two indexes
edits:
  - file: src/app/runtime/storage/inspect/run-index.ts
    text: |-
      labels.includes(label)
    replacement: |-
      labels.length > 0 || label
