breaks: reports of absorbed ranges are ignored
standsFor: index rows that return after a merge
killedBy:
  test: test/store/replicas/meta-publisher
  title: does not report an absorbed range
edits:
  - file: src/store/replicas/node/index/meta-index.ts
    text: |-
      if (this.isAbsorbed(descriptor)) return true
    replacement: |-
      if (this.isAbsorbed(descriptor) && this.isEmpty) return true
