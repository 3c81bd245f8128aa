breaks: log time that started from a slow clock jumps forward once other clocks are known
standsFor: log time that is a day behind because the first known clock was wrong
killedBy:
  test: test/common/base/hlc
  title: is corrected forward when a third clock shows that it started a day behind
edits:
  - file: src/common/base/hlc.ts
    text: |-
      const LAG_MS_MAX = 1_000
    replacement: |-
      const LAG_MS_MAX = Number.POSITIVE_INFINITY
