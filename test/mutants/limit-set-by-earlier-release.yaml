breaks: a run on another release never overrides the numbers of the active one
standsFor: one open run that undoes a deploy which has lowered a limit
killedBy:
  test: test/platform/deploy/limit-numbers
  title: the earlier release does not raise a limit by an inline step
edits:
  - file: src/app/model/limit/settings.ts
    text: |-
      generation === stored ? isNewer : generation > stored
    replacement: |-
      generation === stored ? isNewer : isNewer
