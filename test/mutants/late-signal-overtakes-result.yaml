breaks: a late signal does not overtake the result of a function's last step
standsFor: an order that counts as stopped, although it had long been shipped
killedBy:
  simulation: delays
  seed: 21
edits:
  - file: src/app/model/workflow/reducers/deadlines.ts
    text: |-
      spec.ms === undefined ? step.updatedAt
    replacement: |-
      spec.ms === undefined ? nowMs
