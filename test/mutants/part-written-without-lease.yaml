breaks: every later part of an upload requires its lease
standsFor: a stalled upload that goes on after a sweep, and publishes a value without its first parts
killedBy:
  test: test/sim/client/buckets
  title: publishes nothing if an upload was swept before further parts
edits:
  - file: src/client/buckets/upload.ts
    text: |-
      [{ ...lease, ifValue: true }]
    replacement: |-
      [lease]
