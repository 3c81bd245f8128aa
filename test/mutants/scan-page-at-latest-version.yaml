breaks: all pages of a scan within a range are read at the same version
standsFor: a scan that shows half of the keys that were written together
killedBy:
  test: test/store/replicas/read-executor
  title: is rejected when its version is no longer kept, as records may have been deleted before they were read
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      const at = request.at ?? read.at ?? replica.clock
    replacement: |-
      const at = Math.max(request.at ?? read.at ?? replica.clock, replica.clock) as typeof replica.clock
