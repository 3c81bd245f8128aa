breaks: a merge gets a version above all that the right range has served
standsFor: a write below a version that was already read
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
