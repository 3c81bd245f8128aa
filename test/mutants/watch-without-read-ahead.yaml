breaks: a page from the change log includes later resolves
standsFor: a lagging watcher that skips a commit
killedBy:
  test: test/sim/transactions/protocol
  title: stops at a lock, and gets a late commit in version order from the change log
edits:
  - file: src/store/replicas/requests/changes/read-ahead.ts
    text: |-
      const isLast = (summary: SectionSummary): boolean => summary.resolved >= upTo || summary.upTo >= clock
    replacement: |-
      const isLast = (summary: SectionSummary): boolean => summary.upTo >= upTo || summary.upTo >= clock
