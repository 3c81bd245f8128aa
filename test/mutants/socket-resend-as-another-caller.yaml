breaks: a command is not resent after the login has changed
standsFor: a purchase that is made again for the next user
killedBy:
  test: test/app/http/socket/commands
  title: is not sent again as another caller
edits:
  - file: src/browser/requests.ts
    text: |-
      spec.isWrite === true && caller !== undefined
    replacement: |-
      spec.isWrite === false && caller !== undefined
