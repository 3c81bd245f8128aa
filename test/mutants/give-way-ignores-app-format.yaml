breaks: work gives way only once the upgrade is finalized
standsFor: a limiter of the previous version that lets work deadlock
killedBy:
  test: test/app/runtime/limits/together
  title: nothing is stored that a limiter or a run of 0.7.0 would misread
edits:
  - file: src/app/model/workflow/rows/run-format.ts
    text: |-
      GIVE_WAY_FORMAT = 9
    replacement: |-
      GIVE_WAY_FORMAT = 8
