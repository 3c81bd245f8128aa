import { expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { errorOf, scenario, upTo } from '../entities/fixtures.js'

const Seat = entity(
  'seat',
  {
    shards: 1,
    initialState(id) {
      if (id === 'no-number') throw new Error('a seat needs a number')
      return { id }
    },
    events: {},
  },
  { commands: { take: (ctx) => ctx.state.id } },
)

it('a new entity that needs no read reports the failure of its initial state', () =>
  scenario({ modules: [Seat] }, async ({ app }) => {
    // The owner has scanned the shard after these calls, and so knows that a further id is new.
    for (const number of upTo(10)) await app.entity(Seat, `${number}`).take()
    const error = await errorOf(app.entity(Seat, 'no-number').take())
    expect(error).toMatch(/^SUSPENDED: .*a seat needs a number/)
  }))
