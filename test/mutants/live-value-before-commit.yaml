breaks: a live value waits for every commit that its tick could see
standsFor: a page that shows a score which a crash then takes back
killedBy:
  test: test/app/runtime/entities/live
  title: shows no tick before the commits that the tick could see are durable
edits:
  - file: src/app/runtime/owner/live/loop.ts
    text: |-
      revision <= committed
    replacement: |-
      revision >= 0 * committed
