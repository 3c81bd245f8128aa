breaks: all runs acquire limits in the same order, those with keys first
standsFor: two steps that wait for each other
killedBy:
  test: test/app/runtime/limits/tasks
  title: do not deadlock steps that name them in opposite orders
edits:
  - file: src/app/model/workflow/state/permit-state.ts
    text: |-
      rankOf(a.spec) - rankOf(b.spec) || (a.id < b.id ? -1 : 1)
    replacement: |-
      0 * (rankOf(a.spec) - rankOf(b.spec))
