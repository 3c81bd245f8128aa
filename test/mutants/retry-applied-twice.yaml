breaks: the session table is checked when a command is applied, not only when it arrives
standsFor: an automatic retry that is applied twice (TiDB 2.1.7, jetcd 0.8.2)
killedBy:
  test: test/store/kv/state-machine
  title: the session table is checked before generation and span
edits:
  - file: src/store/kv/state-machine.ts
    text: |2
          const known = this.#sessions.lookup(origin)
          if (known !== null) return known
    replacement: ''
  - file: src/store/kv/session.ts
    text: |2
          assert(!this.#outcomes.has(sequence), 'outcome is already recorded', sequence)
    replacement: ''
