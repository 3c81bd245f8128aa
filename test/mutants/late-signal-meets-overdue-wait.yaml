breaks: a run fires its overdue timers before it admits a signal
standsFor: an approval that is paid after its deadline, because the app was paused
killedBy:
  simulation: delays
  seed: 7
edits:
  - file: src/app/model/workflow/definitions/definition.ts
    text: |-
      if (mayBringSignal) fireOverdueStepTimers(ctx)
    replacement: |-
      void mayBringSignal
