breaks: an unchanged runTimeout keeps its deadline
standsFor: a deploy of another option that extends every open run
killedBy:
  test: test/app/runtime/workflows/rounds/options
  title: keeps its deadline if only another option changes
edits:
  - file: src/app/model/workflow/reducers/round-options.ts
    text: |-
      if (timeoutMs !== timeoutMsOf(run)) restartTimeout
    replacement: |-
      restartTimeout
