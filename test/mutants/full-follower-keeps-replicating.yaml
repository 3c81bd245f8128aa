breaks: a follower stops replicating puts before they use up its disk reserve
standsFor: a small disk that stays full after all data was deleted
edits:
  - file: src/store/replicas/loop/peer-dispatcher.ts
    text: |-
      if (message.type === 'append' && message.entries.length > 0 && this.#deps.diskSpace.isPaused(replica)) return
    replacement: |-
      if (message.type === 'append' && message.entries.length < 0 && this.#deps.diskSpace.isPaused(replica)) return
