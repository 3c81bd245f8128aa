breaks: a timeout is delivered after the signals that came before it
standsFor: a vote that came in time, and is not counted
killedBy:
  test: test/app/runtime/workflows/inbox
  title: are delivered before a later timeout also if they are updates, in format 9
edits:
  - file: src/app/model/workflow/reducers/inbox.ts
    text: |-
      if (next !== undefined && next.signal.at
    replacement: |-
      if (next?.wait === step && next.signal.at
