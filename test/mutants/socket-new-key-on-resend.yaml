breaks: every attempt of a command has the same idempotency key
standsFor: a move that counts twice after a lost reply
killedBy:
  test: test/app/http/socket/runs
  title: starts once if the reply is lost, and returns its result
edits:
  - file: src/browser/requests.ts
    text: |-
      pending.key ??=
    replacement: |-
      pending.key =
