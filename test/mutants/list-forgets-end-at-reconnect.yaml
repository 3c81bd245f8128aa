breaks: a list that has loaded more keeps its end on a new socket
standsFor: a page that jumps back to its first rows
killedBy:
  simulation: realtime
  seed: 1
edits:
  - file: src/browser/views.ts
    text: |-
      extent: watch.extent,
    replacement: |-
      extent: watch.extent && { sequence: watch.extent.sequence },
