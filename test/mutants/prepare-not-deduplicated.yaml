breaks: the session table answers the retry of a prepare
standsFor: a part that is applied twice
killedBy:
  test: test/sim/transactions/protocol
  title: does not make the retry of a prepare wait for its own lock
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      const origin = 'origin' in command ? command.origin : null
    replacement: |-
      const origin = 'origin' in command && !(command.kind === 'write' && command.transaction?.prepare) ? command.origin : null
