breaks: an expiry deletes only the version that is overdue
standsFor: "etcd 15247: a renewed key is deleted"
killedBy:
  test: test/sim/client/overdue-reads
  title: scan
edits:
  - file: src/store/replicas/requests/ttl/propose-expiry.ts
    text: |-
      const conditions = [{ kind: 'version', key, version: record.version }] as const
    replacement: |-
      const conditions = [] as const
