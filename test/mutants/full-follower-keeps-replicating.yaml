breaks: a follower stops replicating puts before they use up its disk reserve
standsFor: a small disk that stays full after all data was deleted
killedBy:
  test: test/sim/disk-faults/disk-reserve
  title: a node does not accept two snapshots at once if only one fits
edits:
  - file: src/store/replicas/loop/peer-dispatcher.ts
    text: |-
      if (message.type === 'append' && message.entries.length > 0 && this.#deps.diskSpace.isPaused(replica)) return
    replacement: |-
      if (message.type === 'append' && message.entries.length < 0 && this.#deps.diskSpace.isPaused(replica)) return
