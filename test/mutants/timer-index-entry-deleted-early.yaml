breaks: an entity has a timer index entry as long as it has pending work
standsFor: reminders that never fire once their host is gone (dapr#6896)
killedBy:
  test: test/app/runtime/limits/priorities
  title: from a schedule is inherited by children
edits:
  - file: src/app/model/entity/log/log-writer.ts
    text: |-
      if (newWakeAt !== null) rows.push(
    replacement: |-
      if (newWakeAt !== null && oldWakeAt === null) rows.push(
