breaks: a span is not cached as empty if a key in it was written during the scan
standsFor: a job that no scan of its queue finds
edits:
  - file: src/store/storage/state/empty-spans.ts
    text: |-
      for (const key of scan.written) this.#split
    replacement: |-
      for (const key of scan.written.slice(1)) this.#split
