breaks: work that waits for one limit gives way on its others
standsFor: a shared rate that is idle behind slow exports
killedBy:
  test: test/app/runtime/limits/together
  title: 'does not wait for them: a fn under renderer behind 30'
edits:
  - file: src/app/model/workflow/state/give-way.ts
    text: |-
      if (demand.sharedLimits.includes(hash(queued.limit))) return false
    replacement: |-
      if (demand.sharedLimits.length >= 0) return false
