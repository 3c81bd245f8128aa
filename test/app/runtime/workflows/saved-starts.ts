/** The code of the starts in saved-starts-*.json, which earlier releases have stored. */

import { entity, workflow } from '../../../../src/app/index.js'
import { LIBRARY_VERSION } from '../../../../src/common/base/library.js'
import { saveRows } from '../../../support/saved-rows.js'

export const savedStartsOf = (release: string) => `test/app/runtime/workflows/saved-starts-${release}.json`

const cartOf = (name: string) =>
  workflow(name, { shards: 1 }, async (ctx, label: string) => [label, await ctx.waitForSignal('add')])
export const cart = cartOf('cart')
export const later = cartOf('later')

export const agent = workflow('agent', { shards: 1 }, async (ctx) => {
  await ctx.send(cart, 'c').start('sent', { reuseId: 'ifEnded', withSignal: { name: 'add', data: 'pen' }, priority: 2 })
  return ctx.waitForSignal('end')
})

export const Sender = entity(
  'sender',
  { shards: 1, initialState: () => ({}), events: {} },
  {
    commands: {
      start(ctx): void {
        ctx.send(later, 'signalled').start('a', { withSignal: { name: 'add', data: 'ink' } })
        ctx.send(later, 'keyed').start('b', { fairnessKey: 'acme' })
      },
    },
  },
)

/** Leaves a run of `agent` that waits for its signal, and two starts in an outbox, because no host has `later`. */
export function writeFixture(): Promise<void> {
  return saveRows(savedStartsOf(LIBRARY_VERSION), async (cluster, app) => {
    const host = await cluster.host({ name: 'test', modules: [cart, agent, Sender] })
    await app.start(agent, undefined, { id: 'a' })
    await app.entity(Sender, 'a').start()
    await cluster.clock.sleep('1s')
    await host.close()
  })
}
