breaks: log time that started from a slow clock jumps forward once other clocks are known
standsFor: log time that is a day behind because the first known clock was wrong
edits:
  - file: src/common/base/hlc.ts
    text: |-
      const LAG_MS_MAX = 1_000
    replacement: |-
      const LAG_MS_MAX = Number.POSITIVE_INFINITY
