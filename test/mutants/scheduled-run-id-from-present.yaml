breaks: the id of a scheduled run comes from its planned time
standsFor: occurrences that are lost when a schedule catches up
quickSeed: 12
edits:
  - file: src/app/model/schedule/occurrences.ts
    text: |-
      const time = new Date(occurrence.scheduledAt).toISOString().replace('.000', '')
    replacement: |-
      const time = new Date(ctx.nowMs).toISOString().replace('.000', '')
