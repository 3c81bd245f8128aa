breaks: a host that is not in the plan drains by itself
standsFor: old code that keeps answering while its runner is paused
killedBy:
  test: test/platform/deploy/rollout
  title: drains when its app loses its spec
edits:
  - file: src/platform/deploy/assignment.ts
    text: |-
      if (this.#hasSeenRows && !isWanted) {
    replacement: |-
      if (this.#hasSeenRows && !isWanted && planned !== undefined) {
