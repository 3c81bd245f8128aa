breaks: only the current job of a function appends to its journal
standsFor: a zombie whose turns are mixed with those of its successor
killedBy:
  test: test/app/runtime/workflows/fencing
  title: is fenced, while no job has reported, if it is not the first of its job
edits:
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: |-
      if (job.host !== report.host || job.serial !== report.serial) return 'fenced'
    replacement: |-
      if (job.host !== report.host || job.serial !== report.serial) return 'new'
  - file: src/app/model/workflow/jobs/function-reports.ts
    text: |-
      isFirstReport && isFromCurrentState ? 'new' : 'fenced'
    replacement: |-
      report.sequence > 1 || isFromCurrentState ? 'new' : 'fenced'
