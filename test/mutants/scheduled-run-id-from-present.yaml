breaks: the id of a scheduled run comes from its planned time
standsFor: occurrences that are lost when a schedule catches up
killedBy:
  test: test/app/model/schedule/scheduler
  title: starts each occurrence once or counts it as skipped, despite outages, slow runs and deploys
edits:
  - file: src/app/model/schedule/occurrences.ts
    text: |-
      const time = new Date(occurrence.scheduledAt).toISOString().replace('.000', '')
    replacement: |-
      const time = new Date(ctx.nowMs).toISOString().replace('.000', '')
