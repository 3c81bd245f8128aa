breaks: a host is killed when its resident memory exceeds the limit
standsFor: a leak of buffers, which no heap limit covers, that exhausts the machine
killedBy:
  test: test/platform/runner/processes
  title: kills a process whose memory outside the heap exceeds the limit
edits:
  - file: src/platform/runner/node/child-process.ts
    text: |-
      if (usedMb <= limitMb) return
    replacement: |-
      if (usedMb >= 0) return
