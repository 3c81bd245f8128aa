breaks: after sync, a list shows the page's own commands
standsFor: an optimistic row that flips back
killedBy:
  test: test/app/http/socket/growing-lists
  title: resolves once the page's lists show its own command
edits:
  - file: src/app/runtime/host/lists/watched-list.ts
    text: |-
      watchedFeed !== feed.name &&
    replacement: |-
      watchedFeed === null &&
