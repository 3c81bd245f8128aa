breaks: a consumer holds back trimming until it has its initial states
standsFor: an entity that is missing from a search index, because its log was trimmed during the initial snapshot
killedBy:
  test: test/app/runtime/consumers/consumer-states
  title: resumes after a long outage in which a remaining entity was only called
edits:
  - file: src/app/runtime/owner/consumer-holds.ts
    text: |-
      initialAfterId === undefined &&
    replacement: |-
      initialAfterId !== null &&
