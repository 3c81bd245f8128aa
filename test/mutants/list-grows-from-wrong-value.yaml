breaks: the edits of a list that grows start from the value that the page has
standsFor: a gap or a repeated row after loadMore
killedBy:
  simulation: realtime
  seed: 1
edits:
  - file: src/app/runtime/host/lists/watched-list.ts
    text: |-
      [...missed, {
    replacement: |-
      [{
