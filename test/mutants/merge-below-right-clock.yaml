breaks: a merge gets a version above all that the right range has served
standsFor: a write below a version that was already read
killedBy:
  test: test/sim/ranges/merges
  title: writes above every version that the right range has served, even if its clock was ahead
edits:
  - file: src/store/replicas/background/merges/sealed-ranges.ts
    text: |-
      seen: retired.clock, 
    replacement: |-
      
  - file: src/store/kv/state-machine.ts
    text: |-
      endsEntry && command.right.clock < command.version
    replacement: |-
      endsEntry
