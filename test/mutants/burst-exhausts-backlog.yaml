breaks: returning work waits for the next period of a rate before it gives way
standsFor: a backlog that blocks a shared rate again after a few bursts
killedBy:
  test: test/app/runtime/limits/together
  title: does not wait for them after bursts, while a less urgent job waits for a renderer
edits:
  - file: src/app/model/workflow/state/give-way.ts
    text: |-
      RATE_GRACE_MS_MAX = 1_000
    replacement: |-
      RATE_GRACE_MS_MAX = 0
