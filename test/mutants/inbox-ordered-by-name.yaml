breaks: the oldest signal that has a wait is delivered first, whatever its name
standsFor: a payment that overtakes the items of its cart
killedBy:
  test: test/app/runtime/workflows/signals
  title: are received oldest first, whatever their names
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      for (const signal of signals) {
    replacement: |-
      for (const signal of signals.toSorted((a, b) => a.name.localeCompare(b.name))) {
