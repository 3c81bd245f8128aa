breaks: a history is erased only once its consumers have read it
standsFor: a search index that keeps an erased user
killedBy:
  test: test/app/runtime/erasure/history
  title: names a consumer that lags, and erases nothing
edits:
  - file: src/app/runtime/owner/erasure/history.ts
    text: 'consumedVersion < version'
    replacement: 'consumedVersion < -version'
