breaks: a wanted permit that is held out of order is always given back
standsFor: two jobs that deadlock on their limits
killedBy:
  test: test/app/runtime/limits/together
  title: does not deadlock with its own kind, if an urgent job comes after 13 s
edits:
  - file: src/app/model/workflow/state/give-way.ts
    text: |-
      return !isInOrder || timesGivenWay
    replacement: |-
      return typeof isInOrder === 'boolean' && timesGivenWay
