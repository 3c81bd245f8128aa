breaks: a patch starts from the value that the client has
standsFor: a view that is wrong after a slow moment
simulation: realtime
edits:
  - file: src/app/http/socket/patch-sender.ts
    text: |-
      this.#request.whenWritable(() => this.#send(this.#patchFromSent()))
    replacement: |-
      this.#request.whenWritable(() => this.#send(patch))
