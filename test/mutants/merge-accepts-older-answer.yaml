breaks: a sealed range acts only on the answer to its current seal
standsFor: a delayed reply that is taken for that of a later attempt
killedBy:
  test: test/sim/ranges/merges
  title: does not take the refusal of an earlier attempt for that of the next
edits:
  - file: src/store/replicas/background/merges/sealed-ranges.ts
    text: |-
      if (progress?.seal !== seal || progress.isEnding) return
    replacement: |-
      if (progress === undefined || seal > progress.seal || progress.isEnding) return
