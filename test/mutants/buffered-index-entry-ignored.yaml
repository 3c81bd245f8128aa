breaks: a shard's new owner finds every run that has a pending task
standsFor: a run that hangs after a takeover
killedBy:
  test: test/app/runtime/graphs/owner-faults
  title: a new owner resumes the task of a run that nobody asks for
edits:
  - file: src/app/runtime/drivers/runs/driver.ts
    text: |-
      for (const [index, fairnessKey, id] of bufferedEntries) if (index === 'busy') ids.push(fairnessKey, id)
    replacement: |-
      for (const entry of bufferedEntries.slice(0, 0)) if (entry[0] === 'busy') ids.push(entry[1], entry[2])
