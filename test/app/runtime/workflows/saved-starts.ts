/** The code of the starts in saved-starts-0.7.0.json, which Holdfast 0.7.0 has stored. */
import { entity, workflow } from '../../../../src/app/index.js'
import { saveRows } from '../../../support/saved-rows.js'

export const SAVED_STARTS = 'test/app/runtime/workflows/saved-starts-0.7.0.json'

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
  return saveRows(SAVED_STARTS, async (cluster, app) => {
    const host = await cluster.host({ name: 'test', modules: [cart, agent, Sender] })
    await app.start(agent, undefined, { id: 'a' })
    await app.entity(Sender, 'a').start()
    await cluster.clock.sleep('1s')
    await host.close()
  })
}
