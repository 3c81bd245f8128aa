breaks: a watcher is present only once its view has returned a value
standsFor: a stranger whom the members see in their room
edits:
  - file: src/app/http/socket/watch.ts
    text: |-
      change.edits()
        return request
    replacement: |-
      void change
        return request
killedBy:
  test: test/app/http/socket/members
  title: a command runs behind a watch whose view throws
