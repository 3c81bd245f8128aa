breaks: lost records are fetched from a replica that has applied at least as much
standsFor: a write that is lost because corruption is repaired from a replica that does not have it yet
killedBy:
  test: test/sim/disk-faults/repair
  title: does not rely on a peer that has not applied the lost records yet
edits:
  - file: src/store/replicas/background/repair/state-repair.ts
    text: |-
      if (!isRelated || replica.clock < upTo) continue
    replacement: |-
      if (!isRelated) continue
