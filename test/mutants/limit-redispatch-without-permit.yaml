breaks: a job that is dispatched again needs a new permit
standsFor: a rate that is exceeded after a crash
edits:
  - file: src/app/model/workflow/reducers.ts
    text: |-
      if (node.spec.limits !== undefined) setStatus(node, 'waiting', at)
    replacement: |-
      void at
