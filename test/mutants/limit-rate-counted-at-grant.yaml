breaks: a start counts toward a rate from when the work begins
standsFor: a burst of calls after a worker was busy
killedBy:
  test: test/app/runtime/limits/functions
  title: holds a shared rate and a concurrency per tenant on all hosts together
edits:
  - file: src/app/model/limit/state.ts
    text: |-
      state.holders.set(name, { since: at, hasStarted: false })
    replacement: |-
      state.holders.set(name, { since: at, hasStarted: true }); countStart(state, at)
