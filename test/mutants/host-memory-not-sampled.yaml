breaks: a host is killed when its resident memory exceeds the limit
standsFor: a leak of buffers, which no heap limit covers, that exhausts the machine
edits:
  - file: src/platform/runner/node/child-process.ts
    text: |-
      if (usedMb <= limitMb) return
    replacement: |-
      if (usedMb >= 0) return
