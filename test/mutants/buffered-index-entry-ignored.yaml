breaks: a shard's new owner finds every run that has a pending task
standsFor: a run that hangs after a takeover
killedBy:
  test: test/app/runtime/graphs/owner-faults
  title: a new owner resumes the task of a run that nobody asks for
edits:
  - file: src/app/runtime/drivers/runs/ready-index.ts
    text: |-
      const buffered = bufferedEntriesOf(shard, lane)
    replacement: |-
      const buffered = bufferedEntriesOf(shard, lane).slice(0, 0)
