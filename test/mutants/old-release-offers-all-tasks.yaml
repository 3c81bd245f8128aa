breaks: an earlier release runs only the tasks that the active one lacks
standsFor: a fixed bug that keeps happening
killedBy:
  test: test/platform/deploy/releases
  title: an earlier release provides only the tasks that all later ones lack
edits:
  - file: src/platform/deploy/release-history.ts
    text: |-
      return [release, ids]
    replacement: |-
      return [release, ids.length > 0 ? tasks.map(({ id }) => id) : []]
