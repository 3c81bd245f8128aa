breaks: an outcome that races with a suspension gets a new job
standsFor: a run that waits forever for a result that it has
killedBy:
  test: test/app/runtime/workflows/starts
  title: a function can be started and signaled by an entity
edits:
  - file: src/app/model/workflow/functions/reports.ts
    text: |-
      if (report.state === 'idle' && hasMoreWork) return refusal
    replacement: |-
      if (report.state === 'idle' && hasMoreWork && run.function!.ready.length === 0) return refusal
  - file: src/app/model/workflow/functions/reducers.ts
    text: |-
      setStatus(run.nodes[FUNCTION_NODE]!, 'pending', at)
          advance(run, at)
    replacement: |-
      setStatus(run.nodes[FUNCTION_NODE]!, 'pending', at)
