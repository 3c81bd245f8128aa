breaks: a commit is refused once the mark of its abort may have expired
standsFor: a very late commit after a rollback
simulation: transactions
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      const outcome = sessionOutcome ?? this.#execute(command, context, { at, commandCount: entry.commands.length })
    replacement: |-
      const outcome = (sessionOutcome?.kind === 'sessionExpired' && command.kind === 'write' && command.transaction?.participants.length ? null : sessionOutcome) ?? this.#execute(command, context, { at, commandCount: entry.commands.length })
