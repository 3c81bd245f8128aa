breaks: the code of a host that is being replaced does not override the numbers of the new release
standsFor: a lowered limit that is exceeded during its deploy
killedBy:
  test: test/platform/deploy/limit-numbers
  title: the new numbers hold on an old host that exports the limit
edits:
  - file: src/app/model/limit/settings.ts
    text: |-
      generation < (ctx.state.generation ?? 0)
    replacement: |-
      generation < 0
