breaks: a start counts toward a rate from when the work begins
standsFor: a burst of calls after a worker was busy
edits:
  - file: src/app/model/limit/state.ts
    text: |-
      state.holders.set(name, { since: at, hasStarted: false })
    replacement: |-
      state.holders.set(name, { since: at, hasStarted: true }); countStart(state, at)
