breaks: a new owner grants every stored caller a fresh lease
standsFor: players who are disconnected by a failover
killedBy:
  test: test/app/runtime/entities/presence
  title: gives the servers the time of a lease to find the new owner
edits:
  - file: src/app/runtime/owner/presence/entity-presence.ts
    text: |-
      untilSweep: this.#leases.sweeps + sweepsIn(LEASE_MS)
    replacement: |-
      untilSweep: 0 * sweepsIn(LEASE_MS)
