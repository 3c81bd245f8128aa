breaks: the events of a run get the fields for rounds only once the app's format allows them
standsFor: a host of the previous version that replays a cancel into another state
killedBy:
  test: test/app/runtime/workflows/rounds/upgrade
  title: stores nothing that 0.7.0 would misread, until the upgrade is finalized
edits:
  - file: src/app/model/workflow/reducers/context.ts
    text: |-
      >= ROUNDS_FORMAT
    replacement: |-
      >= 0
