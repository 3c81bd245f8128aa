// The compiler checks functions that are defined elsewhere before it has looked at an `initialState` with a parameter.
import { expect, expectTypeOf, it } from 'vitest'
import { entity, type Immutable } from '../../../../src/app/index.js'
import { testEntity } from '../../../../src/testing/index.js'

interface Named {
  name: string
}

const nameOf = (state: Immutable<Named>) => state.name
const shout = (_: unknown, state: Named) => void Object.assign(state, { name: state.name.toUpperCase() })

it('a view and a tick may be named functions, if the initial states take a parameter', () => {
  const Tag = entity(
    'tag',
    { initialState: (name) => ({ name }), events: { renamed: (state, name: string) => (state.name = name) } },
    {
      commands: { rename: (ctx, name: string) => ctx.emit('renamed', name) },
      views: { name: nameOf },
      live: { initialState: ({ name }) => ({ name }), tick: shout, views: { name: nameOf } },
    },
  )
  const tag = testEntity(Tag)
  tag.call.rename('ann')
  tag.connect('ann')
  tag.live.tick()
  expectTypeOf(tag.state).toEqualTypeOf<Named>()
  expectTypeOf(tag.live.state).toEqualTypeOf<Named>()
  expect([tag.query('name'), tag.live.query('name')]).toEqual(['ann', 'ANN'])
})

// The compiler checks this function. It never runs.
void function viewsOfAnotherState() {
  // @ts-expect-error The state has no name.
  entity('a', { initialState: (id) => ({ id }), events: {} }, { commands: {}, views: { nameOf } })
  const model = { initialState: () => ({ id: 1 }), events: {} }
  // @ts-expect-error The live state has no name.
  entity('b', model, { commands: {}, live: { initialState: ({ id }) => ({ id }), tick() {}, views: { nameOf } } })
}
