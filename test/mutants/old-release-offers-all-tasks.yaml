breaks: an earlier release runs only the tasks that the active one lacks
standsFor: a fixed bug that keeps happening
edits:
  - file: src/platform/deploy/releases.ts
    text: |-
      return [release, ids]
    replacement: |-
      return [release, ids.length > 0 ? tasks.map(({ id }) => id) : []]
