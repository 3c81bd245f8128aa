breaks: a host that cannot read its plan takes no new work
standsFor: old code that starts tasks while it is cut off from the store
edits:
  - file: src/platform/deploy/assignment.ts
    text: |-
      this.#confirmedMs < ASSIGNMENT_LEASE_MS
    replacement: |-
      this.#confirmedMs < ASSIGNMENT_LEASE_MS * 1e6
