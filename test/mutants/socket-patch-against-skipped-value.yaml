breaks: a patch starts from the value that the client has
standsFor: a view that is wrong after a slow moment
killedBy:
  test: test/app/http/socket/views
  title: skips to the newest value for a client that lags
edits:
  - file: src/app/http/socket/watch.ts
    text: |-
      `${this.#backlog},${edits}`
    replacement: |-
      edits
