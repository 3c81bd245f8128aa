breaks: all pages of a scan within a range are read at the same version
standsFor: a scan that shows half of the keys that were written together
quickSeed: 1
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      const at = request.at ?? read.at ?? replica.clock
    replacement: |-
      const at = Math.max(request.at ?? read.at ?? replica.clock, replica.clock) as typeof replica.clock
