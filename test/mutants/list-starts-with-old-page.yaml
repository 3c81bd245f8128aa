breaks: the first value of a watched list shows every acknowledged command
standsFor: a new auction that is missing from its list
killedBy:
  test: test/app/http/socket/lists
  title: starts with all acknowledged commands, although others watch an older page
edits:
  - file: src/app/runtime/host/lists/watched-list.ts
    text: |-
      firstRead = this.#readsStarted + 1
    replacement: |-
      firstRead = 1
