breaks: a round takes new options only once the app's format allows that
standsFor: a host of the previous version that replays a round with other options
killedBy:
  test: test/app/runtime/workflows/rounds/upgrade
  title: stores nothing that 0.7.0 would misread, until the upgrade is finalized
edits:
  - file: src/app/model/workflow/jobs/function-work.ts
    text: |-
      isRoundsFormat && round > 0
    replacement: |-
      round > 0
