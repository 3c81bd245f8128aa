breaks: a scan reports the GC threshold in place of collected deletes
standsFor: a delete that a slow transaction never notices
killedBy:
  test: test/sim/transactions/protocol
  title: cannot miss a delete whose tombstone was collected
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      const versions = resolved === undefined ? undefined : { resolved, newest: maxVersion(newest, gcThreshold) }
    replacement: |-
      const versions = resolved === undefined ? undefined : { resolved, newest }
