breaks: a follower judges deadlines by the version that it serves
standsFor: a live session that a lagging replica reports as absent
killedBy:
  test: test/sim/client/overdue-reads
  title: scan
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      Math.min(nowMs, versionMs(at))
    replacement: |-
      Math.max(nowMs, versionMs(at))
