breaks: a view is compared with a copy of its previous value
standsFor: a view that shares objects with the state and so never appears to change (colyseus/schema#115)
killedBy:
  test: test/app/http/socket/view-costs
  title: runs once per change for 2,000 signed-in watchers, who share their polls
edits:
  - file: src/app/model/entity/isolation/frozen-state.ts
    text: |-
      freeze(view(lend(this.#value)), previous, 'its value')
    replacement: |-
      view(this.#source)
