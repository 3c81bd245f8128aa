breaks: an entity has a timer index entry as long as it has pending work
standsFor: reminders that never fire once their host is gone (dapr#6896)
killedBy:
  test: test/app/runtime/limits/priorities
  title: from a schedule is inherited by children
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      write(pending.wakeAt, null)
    replacement: |-
      const wasSet = pending.wakeAt !== null
          write(pending.wakeAt, null)
  - file: src/app/model/entity/machine.ts
    text: |-
      write(pending.wakeAt, NO_VALUE)
    replacement: |-
      if (!wasSet) write(pending.wakeAt, NO_VALUE)
