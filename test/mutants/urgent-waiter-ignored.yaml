breaks: waiting work gives way to more urgent work
standsFor: an urgent job that waits behind the bulk jobs of its tenant
killedBy:
  test: test/app/runtime/limits/together
  title: 'overtakes its bulk jobs, each time: a fn under per-tenant behind 150'
edits:
  - file: src/app/model/limit/demand.ts
    text: |-
      if (firstPriority < priority) return
    replacement: |-
      if (firstPriority < priority - 5) return
