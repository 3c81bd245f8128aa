// The quick test of deploys. The slow tests beside it have the faults and the variants.
import { expect, it } from 'vitest'
import { entity } from '../../../src/app/index.js'
import { rollback } from '../../../src/platform/deploy/operations.js'
import { SETTINGS } from '../../sim/serverless/model.js'
import { withRunner } from '../../sim/serverless/platform.js'

function counterThatAdds(amount: number) {
  const events = {
    added(state: { count: number }, added: number) {
      state.count += added
    },
  }
  const Counter = entity(
    'counter',
    { shards: 1, initialState: () => ({ count: 0 }), events },
    {
      commands: {
        add(ctx) {
          ctx.emit('added', amount)
          return ctx.state.count
        },
      },
    },
  )
  return { settings: SETTINGS, load: () => [Counter] }
}

it('a deploy and a rollback replace the code of an app, and keep its state', () =>
  withRunner(async (platform) => {
    await platform.deploy(counterThatAdds(1))
    const counter = (await platform.addCaller()).entity('counter', 'a')
    expect(await counter.add!()).toBe(1)
    await platform.deploy(counterThatAdds(10))
    expect(await counter.add!()).toBe(11)
    await rollback(platform.context())
    expect(await counter.add!()).toBe(12)
  }))
