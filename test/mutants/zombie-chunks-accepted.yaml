breaks: only the handler that is a step's writer adds to its output
standsFor: text of a worker that was presumed lost, mixed into that of its replacement
simulation: workflows
quickSeed: 3
edits:
  - file: src/app/runtime/drivers/runs/outputs.ts
    text: |-
      if (isWriter(node, report)) return 'append'
    replacement: |-
      if (isWriter(node, report) || report.chunks!.index > 0) return 'append'
