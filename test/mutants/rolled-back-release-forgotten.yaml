breaks: no runner starts a release that was rolled back
standsFor: code that goes on billing wrongly after its rollback
killedBy:
  test: test/platform/deploy/rolled-back-code
  title: waits, is named with the way on, and continues with a fix
edits:
  - file: src/platform/deploy/failure.ts
    text: |-
      each > release ||
    replacement: |-
      each > release + 1 ||
