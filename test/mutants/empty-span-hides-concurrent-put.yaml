breaks: a span is not cached as empty if a key in it was written during the scan
standsFor: a job that no scan of its queue finds
killedBy:
  test: test/store/storage/empty-spans
  title: a scan that skips cached empty spans returns what a plain scan would, however writes and scans interleave
edits:
  - file: src/store/storage/state/empty-spans.ts
    text: |-
      for (const key of scan.written) this.#split
    replacement: |-
      for (const key of scan.written.slice(1)) this.#split
