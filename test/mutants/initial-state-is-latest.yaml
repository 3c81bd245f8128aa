breaks: a consumer's initial states are those at its starting position
standsFor: a snapshot that overlaps with the change stream, so that a change arrives twice
killedBy:
  test: test/app/runtime/consumers/consumer-states
  title: resumes after a long outage in which a remaining entity was changed
edits:
  - file: src/app/runtime/storage/consumers/states.ts
    text: |-
      row.version <= version
    replacement: |-
      version > 0
