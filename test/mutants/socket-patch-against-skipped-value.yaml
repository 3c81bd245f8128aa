breaks: a patch starts from the value that the client has
standsFor: a view that is wrong after a slow moment
killedBy:
  test: test/app/http/socket/views
  title: skips to the newest value for a client that lags
edits:
  - file: src/app/http/socket/patch-sender.ts
    text: |-
      this.#request.whenWritable(() => this.#send(this.#patchFromSent()))
    replacement: |-
      this.#request.whenWritable(() => this.#send(patch))
