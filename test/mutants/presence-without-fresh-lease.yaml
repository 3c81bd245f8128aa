breaks: a new owner grants every stored caller a fresh lease
standsFor: players who are disconnected by a failover
simulation: realtime
edits:
  - file: src/app/runtime/owner/presence/entity-presence.ts
    text: |-
      untilSweep: this.#leases.sweeps + sweepsIn(LEASE_MS)
    replacement: |-
      untilSweep: 0 * sweepsIn(LEASE_MS)
