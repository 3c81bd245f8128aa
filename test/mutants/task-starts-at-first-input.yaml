breaks: a task starts only once all its inputs are ready
standsFor: a join that is started by whichever input arrives first
killedBy:
  test: test/app/runtime/limits/limits
  title: is held from the first step to the end of the run, by a key from the input
edits:
  - file: src/app/model/workflow/reducers/advance.ts
    text: |-
      if (missing > 0) return 'missing'
    replacement: |-
      if (missing > 0 && ready === 0) return 'missing'
