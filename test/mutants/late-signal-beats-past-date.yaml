breaks: a wait whose date has passed takes only the signals that came in time
standsFor: a month that is not billed, because its run was behind
killedBy:
  simulation: delays
  seed: 39
edits:
  - file: src/app/model/workflow/jobs/turns.ts
    text: |-
      ...(hasPastDate && { hasPastDate }),
    replacement: |-
      ...(hasPastDate && {}),
