breaks: a view is compared with a copy of its previous value
standsFor: a view that shares objects with the state and so never appears to change (colyseus/schema#115)
edits:
  - file: src/app/runtime/owner/watchers.ts
    text: |-
      readonly #feeds = new Map<string, WatchFeed>()
    replacement: |-
      readonly #feeds = new Map<string, WatchFeed>()
        readonly #lastValues = new WeakMap<WatchFeed, unknown>()
  - file: src/app/runtime/owner/watchers.ts
    text: |-
      const { view, args } = feed
    replacement: |-
      const { view, args } = feed
            const value = machine.definition.views.get(view ?? '')?.handler(machine.state, ...decode<unknown[]>(args))
            if (view !== null && JSON.stringify(value) === JSON.stringify(this.#lastValues.get(feed))) continue
            this.#lastValues.set(feed, value)
