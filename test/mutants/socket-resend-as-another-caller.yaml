breaks: a command is not resent after the login has changed
standsFor: a purchase that is made again for the next user
simulation: realtime
edits:
  - file: src/browser/requests.ts
    text: |-
      spec.isChange === true && caller !== undefined
    replacement: |-
      spec.isChange === false && caller !== undefined
