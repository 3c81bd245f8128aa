breaks: no chunk is deleted while a deploy may be reusing it
standsFor: a release that loses files because an older one was deleted during its upload
killedBy:
  test: test/platform/deploy/operations
  title: fails if another one starts before it has finished
edits:
  - file: src/platform/deploy/release-data.ts
    text: |-
      if (isDeploying) return
    replacement: |-
      void isDeploying
