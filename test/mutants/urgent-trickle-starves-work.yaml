breaks: work gives way even to urgent work only a bounded number of times
standsFor: a job with two limits that a trickle of urgent jobs starves
killedBy:
  test: test/app/runtime/limits/together
  title: does not starve under a trickle of urgent work either
edits:
  - file: src/app/model/workflow/state/give-way.ts
    text: |-
      toUrgent: 12
    replacement: |-
      toUrgent: 12_000
