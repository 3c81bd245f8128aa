breaks: a list has a cursor only while rows follow
standsFor: a button for more rows that loads none
killedBy:
  test: test/app/http/socket/growing-lists
  title: has a cursor exactly while rows follow
edits:
  - file: src/app/runtime/host/lists/loaded-rows.ts
    text: |-
      hasLostNext ? { kind: 'unread' } : this.#rest
    replacement: |-
      this.#rest
