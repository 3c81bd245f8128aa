breaks: a host that cannot read its plan takes no new work
standsFor: old code that starts tasks while it is cut off from the store
killedBy:
  test: test/platform/deploy/assignment
  title: is false if it was told to drain meanwhile, after an outage of 10000 ms
edits:
  - file: src/platform/deploy/assignment.ts
    text: |-
      this.#confirmedMs < ASSIGNMENT_LEASE_MS
    replacement: |-
      this.#confirmedMs < ASSIGNMENT_LEASE_MS * 1e6
