breaks: the results of a map are in the order of its items
standsFor: results that are appended as they arrive
killedBy:
  test: test/app/runtime/graphs/large-values
  title: can be the list of a map
edits:
  - file: src/app/model/workflow/steps/children.ts
    text: |-
      children.results[item] = result.value
    replacement: |-
      children.results[children.completed - 1 + 0 * item] = result.value
