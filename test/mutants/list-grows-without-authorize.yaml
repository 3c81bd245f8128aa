breaks: authorize is asked before a list grows
standsFor: a former member who loads older messages
killedBy:
  test: test/app/http/socket/growing-lists
  title: ask authorize before it grows
edits:
  - file: src/app/http/socket/list-endpoints.ts
    text: |-
      await access.authorize(action)
    replacement: |-
      await null
