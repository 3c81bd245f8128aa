breaks: a patch changes only the value that it is applied to
standsFor: a path through __proto__, which gives a view an inherited property instead of an error
killedBy:
  test: test/app/model/entity/patch
  title: cannot reach a prototype
edits:
  - file: src/app/model/entity/patch/apply.ts
    text: |-
      const child = Object.hasOwn(parent, name) ? parent[name] : undefined
    replacement: |-
      const child = parent[name]
