breaks: a scan reports the GC threshold in place of collected deletes
standsFor: a delete that a slow transaction never notices
simulation: transactions
edits:
  - file: src/store/replicas/requests/reads/read-executor.ts
    text: |-
      const versions = resolved === undefined ? undefined : { resolved, newest: maxVersion(newest, gcThreshold) }
    replacement: |-
      const versions = resolved === undefined ? undefined : { resolved, newest }
