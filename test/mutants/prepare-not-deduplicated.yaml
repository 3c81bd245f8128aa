breaks: the session table answers the retry of a prepare
standsFor: a part that is applied twice
simulation: transactions
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      const origin = 'origin' in command ? command.origin : null
    replacement: |-
      const origin = 'origin' in command && !(command.kind === 'write' && command.transaction?.prepare) ? command.origin : null
