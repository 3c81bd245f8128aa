breaks: after sync, a list shows the page's own commands
standsFor: an optimistic row that flips back
killedBy:
  simulation: realtime
  seed: 1
edits:
  - file: src/app/runtime/host/lists/watched-list.ts
    text: |-
      watchedFeed !== feed.name &&
    replacement: |-
      watchedFeed === null &&
