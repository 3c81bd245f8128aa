breaks: only a stored result lets the next command run
standsFor: a command that is resent after its successor has run
killedBy:
  test: test/app/http/socket/commands
  title: stay in order behind a transient error whose answer is lost
edits:
  - file: src/app/http/socket/change-order.ts
    text: |-
      if (answer === 'outcome') this.#settled.add(n)
    replacement: |-
      this.#settled.add(n)
