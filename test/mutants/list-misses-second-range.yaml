breaks: a watched list gets the changes of all its ranges
standsFor: a row that moves, and shows twice or not at all
killedBy:
  test: test/app/http/socket/growing-lists
  title: shows a row that moves to another range of the store in one step
edits:
  - file: src/client/changes/after-version.ts
    text: |-
      if (page.end < part.end) unread.push(
    replacement: |-
      if (page.end < part.start) unread.push(
