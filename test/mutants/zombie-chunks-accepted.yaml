breaks: only the handler that is a step's writer adds to its output
standsFor: text of a worker that was presumed lost, mixed into that of its replacement
killedBy:
  test: test/app/runtime/graphs/output
  title: loses if it goes on writing
edits:
  - file: src/app/runtime/drivers/runs/outputs.ts
    text: |-
      if (isWriter(step, report)) return 'append'
    replacement: |-
      if (isWriter(step, report) || report.chunks!.index > 0) return 'append'
