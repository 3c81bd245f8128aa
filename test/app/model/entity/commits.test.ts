import { expect, it } from 'vitest'
import { entity } from '../../../../src/app/index.js'
import { definitionOf } from '../../../../src/app/model/entity/definition.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { EntityMachine } from '../../../../src/app/model/entity/machine.js'
import { encode } from '../../../../src/app/model/entity/values/values.js'
import { testEntity } from '../../../../src/testing/index.js'

const Queue = entity(
  'queue',
  {
    initialState: () => ({ head: 0 }),
    events: {
      filled(state, items: number[]) {
        state.head = items.shift()!
      },
    },
  },
  { commands: { fill: (ctx) => ctx.emit('filled', [1, 2]) } },
)

it('a commit has the event as it was emitted, even if the reducer changes its argument', () => {
  const queue = testEntity(Queue)
  queue.call.fill()
  expect(queue.events).toEqual([['filled', [1, 2]]])
})

// The search for an earlier attempt of a call stops at the first commit that is older than the call.
it("a commit is not older than its call, even if the owner's clock is behind", () => {
  const machine = new EntityMachine(
    definitionOf(Queue),
    { shard: { app: 'test', type: 'queue', number: 0 }, id: 'a' },
    null,
    appLimits,
  )
  const { transition } = machine.call(
    { id: 'call', issuedAt: 2_000, name: 'fill', caller: null, args: encode([]) },
    1_000,
  )
  expect(transition.commit.timeMs).toBe(2_000)
})
