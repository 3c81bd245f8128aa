breaks: a task with optional inputs is skipped only if all its inputs are skipped
standsFor: a skipped branch that also skips the join after it
killedBy:
  test: test/app/runtime/graphs/sagas
  title: passes its rejection to w.catch
edits:
  - file: src/app/model/workflow/reducers/advance.ts
    text: |-
      return skipped > 0 && ready === 0 ? 'skipped' : 'ready'
    replacement: |-
      return skipped > 0 ? 'skipped' : 'ready'
