breaks: code without a patch declines the runs that have taken it
standsFor: an order that is authorized at the new bank and captured at the old one
killedBy:
  test: test/app/runtime/workflows/changes/declines
  title: finish the runs that have taken a patch on its new path, beside hosts from before the patch
edits:
  - file: src/app/runtime/worker/functions/patches.ts
    text: |-
      answer && recorded === null
    replacement: |-
      answer && recorded === undefined
