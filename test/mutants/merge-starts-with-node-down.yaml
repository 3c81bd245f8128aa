breaks: no merge starts while a node is down
standsFor: two ranges that one more failure blocks together
killedBy:
  test: test/sim/ranges/any-majority
  title: no merge starts until a node that is down has returned
edits:
  - file: src/store/replicas/background/merges/range-merger.ts
    text: |-
      silentMs(node) >= timeoutMs
    replacement: |-
      silentMs(node) < -timeoutMs
