breaks: a handler takes the messages that came before a cancel, also after the first turn of its round
standsFor: an update that is rejected only because it came between two rounds
killedBy:
  simulation: functions
  seed: 2
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      if (spec.type !== 'handler') return false
    replacement: |-
      return false
