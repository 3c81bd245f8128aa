breaks: work gives way only once the upgrade is finalized
standsFor: a limiter of the previous version that lets work deadlock
killedBy:
  test: test/app/runtime/limits/together
  title: nothing is stored that a limiter
edits:
  - file: src/app/model/workflow/rows/run-format.ts
    text: |-
      GIVE_WAY_FORMAT = 9
    replacement: |-
      GIVE_WAY_FORMAT = 8
