breaks: an ending is put off only for signals that came within five seconds
standsFor: an approval that is paid a minute after its deadline, because of a backlog
killedBy:
  simulation: delays
  seed: 4
edits:
  - file: src/app/model/workflow/reducers/deadlines.ts
    text: |-
      : deadlineOfWait(step)
    replacement: |-
      : nowMs
