breaks: an owner recognizes a restore that it has already committed
standsFor: a retry that undoes acknowledged calls
killedBy:
  test: test/app/runtime/entities/restore
  title: keeps its later calls if the restore is repeated
edits:
  - file: src/app/model/entity/lifecycle/restore.ts
    text: |-
      if (isRepeat) {
    replacement: |-
      if (isRepeat && !overwrite) {
