breaks: a commit's timestamp is never earlier than that of its call
standsFor: a retry whose duplicate search stops short of the commit, so that it pays twice
edits:
  - file: src/app/model/entity/machine.ts
    text: |-
      const timeMs = this.#nextCommitTime(Math.max(nowMs, issuedAt))
    replacement: |-
      const timeMs = this.#nextCommitTime(nowMs)
