breaks: a commit is refused once the mark of its abort may have expired
standsFor: a very late commit after a rollback
killedBy:
  test: test/store/replicas/transactions
  title: a commit and an abort both outlive their session
edits:
  - file: src/store/kv/state-machine.ts
    text: |-
      const outcome = sessionOutcome ?? this.#execute(command, context, { at, commandCount: entry.commands.length })
    replacement: |-
      const outcome = (sessionOutcome?.kind === 'sessionExpired' && command.kind === 'write' && command.transaction?.participants.length ? null : sessionOutcome) ?? this.#execute(command, context, { at, commandCount: entry.commands.length })
