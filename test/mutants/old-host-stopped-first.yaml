breaks: an old host stops only when its replacement is ready
standsFor: downtime at every deploy
edits:
  - file: src/app/runner/plan.ts
    text: |-
      const outdated = active.filter((host) => !this.#isCurrent(host) && host.phase === 'ready').slice(0, count - ready)
    replacement: |-
      const outdated = active.filter((host) => !this.#isCurrent(host) && host.phase === 'ready').slice(0, count - current.length)
