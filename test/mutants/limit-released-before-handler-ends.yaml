breaks: a cancelled attempt keeps its permit until its handler ends
standsFor: two handlers under a concurrency of 1
edits:
  - file: src/app/model/workflow/advance.ts
    text: |-
      Boolean(run.permits?.length)
    replacement: |-
      false
