breaks: a watch sends nothing while its rule hangs
standsFor: a former member who keeps reading while the room is down
edits:
  - file: src/app/http/access.ts
    text: |-
      RENEWAL_GRACE_MS = 250
    replacement: |-
      RENEWAL_GRACE_MS = 60_000
killedBy:
  test: test/app/http/access/asking-rules
  title: sends nothing while its rule gets no answer for 1000 ms, and then resumes
