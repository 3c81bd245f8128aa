breaks: all ranges of a watched list are brought to the same version
standsFor: a change that a list never shows
killedBy:
  simulation: realtime
  seed: 1
edits:
  - file: src/client/changes/after-version.ts
    text: |-
      if (page.version >= upTo) continue
    replacement: |-
      if (page.version >= part.after) continue
