breaks: a scan does not hide a key whose renewal is in flight
standsFor: a renewed session that vanishes from a listing and then comes back
killedBy:
  test: test/sim/client/overdue-reads
  title: scan
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      const timeMs = Math.min(
    replacement: |-
      const timeMs = readsLatest(request) ? nowMs : Math.min(
