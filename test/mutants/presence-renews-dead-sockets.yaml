breaks: a server renews only the leases of clients that have recently responded
standsFor: a ghost that a server brings back when it resumes after a pause
simulation: realtime
edits:
  - file: src/app/host/caller/leases.ts
    text: |-
      state === 'held' && holder.isResponsive()
    replacement: |-
      state === 'held'
