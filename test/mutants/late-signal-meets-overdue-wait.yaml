breaks: a run fires its overdue timers before it admits a signal
standsFor: an approval that is paid after its deadline, because the app was paused
killedBy:
  simulation: delays
  seed: 7
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      !calls.some(mayBringSignal)
    replacement: |-
      !calls.some(mayBringSignal) || calls.length > 0
