breaks: each attempt of a step starts a new child run
standsFor: a retry that waits for the child that has already failed
edits:
  - file: src/app/model/workflow/children.ts
    text: |-
      return `${childIdFrom(`${startedAt}.${node}.${attempt}.${parent}`)}.${item}`
    replacement: |-
      return `${childIdFrom(`${startedAt}.${node}.${Math.sign(attempt)}.${parent}`)}.${item}`
