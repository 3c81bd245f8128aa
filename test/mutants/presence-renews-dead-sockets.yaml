breaks: a server renews only the leases of clients that have recently responded
standsFor: a player who stays in a room long after its connection has died
killedBy:
  test: test/app/runtime/entities/presence
  title: leaves after the lease and the grace period if it stops responding
edits:
  - file: src/app/runtime/caller/leases.ts
    text: |-
      state === 'held' && holder.isResponsive()
    replacement: |-
      state === 'held'
