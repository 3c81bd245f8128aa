breaks: a transaction commits before the deadlines of the keys that its prepares have read
standsFor: a guarded write that lands after a snapshot has shown its lock as expired
killedBy:
  test: test/sim/client/deadlines
  title: does not find it by a renewal after a snapshot has hidden it
edits:
  - file: src/store/kv/transactions/two-phase.ts
    text: |-
      rangeVersion < PREPARE_BOUND_RANGE_VERSION
    replacement: |-
      rangeVersion < Infinity
