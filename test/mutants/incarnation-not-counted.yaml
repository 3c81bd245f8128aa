breaks: an entity under the id of a purged one gets new scoped ids
standsFor: a sale without an order
killedBy:
  test: test/app/runtime/workflows/scoped-ids
  title: is new after its shard has purged more ids than it can list
edits:
  - file: src/app/model/entity/lifecycle/incarnation.ts
    text: |-
      this.#id) < latest.count
    replacement: |-
      this.#id) < latest.count - 1
