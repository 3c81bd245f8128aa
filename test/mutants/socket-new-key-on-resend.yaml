breaks: every attempt of a command has the same idempotency key
standsFor: a move that counts twice after a lost reply
simulation: realtime
edits:
  - file: src/browser/requests.ts
    text: |-
      pending.key ??=
    replacement: |-
      pending.key =
