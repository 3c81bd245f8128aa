breaks: a start under an ordered limit is answered only once its run has a place
standsFor: a caller's next start that overtakes the one before
killedBy:
  test: test/app/runtime/limits/ordered
  title: answers a start only once its run has a place, even if the limiter is slow
edits:
  - file: src/app/runtime/drivers/limits/held-starts.ts
    text: |-
      return JOINING_COMMANDS.includes(name)
    replacement: |-
      return JOINING_COMMANDS.includes(`no ${name}`)
