breaks: work keeps its permits after it has given way a few times
standsFor: a job with two limits that starves
killedBy:
  test: test/app/runtime/limits/together
  title: does not starve while other work keeps both of them full
edits:
  - file: src/app/model/workflow/state/give-way.ts
    text: |-
      toAny: 4
    replacement: |-
      toAny: 4_000
