breaks: loading an entity takes the same time however many rows it has
standsFor: a load that replays every commit which has written a row
killedBy:
  test: test/app/runtime/collections/row-counts
  title: a load does not replay the commits that have written the rows
edits:
  - file: src/app/model/entity/log/log-writer.ts
    text: |-
      this.snapshots.onCommit(value.length)
    replacement: |-
      this.snapshots.onCommit(commit.collections ? 0 : value.length)
