breaks: a live value waits for every commit that its tick could see
standsFor: a page that shows a score which a crash then takes back
simulation: realtime
edits:
  - file: src/app/runtime/owner/live/loop.ts
    text: |-
      revision <= committed
    replacement: |-
      revision >= 0 * committed
