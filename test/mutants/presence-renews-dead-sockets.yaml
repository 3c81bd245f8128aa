breaks: a server renews only the leases of clients that have recently responded
standsFor: a player who stays in a room long after its connection has died
simulation: realtime
edits:
  - file: src/app/runtime/caller/leases.ts
    text: |-
      state === 'held' && holder.isResponsive()
    replacement: |-
      state === 'held'
