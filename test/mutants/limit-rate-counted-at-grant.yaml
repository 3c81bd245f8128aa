breaks: a start counts toward a rate from when the work begins
standsFor: a burst of calls after a worker was busy
killedBy:
  test: test/app/runtime/limits/tasks
  title: keeps its rate when attempts have queued up for a busy worker
edits:
  - file: src/app/model/limit/state.ts
    text: |-
      state.holders.set(name, { since: at, hasStarted: false, ...(claim && { claim }) })
    replacement: |-
      state.holders.set(name, { since: at, hasStarted: true, ...(claim && { claim }) }); countStart(state, at)
