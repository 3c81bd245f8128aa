// The app's first release after the upgrade. It fixes a bug, hosts one more type, and uses new features.
import { workflow } from 'holdfast/app'
import { Account, bugs, fragile, unhosted } from './app.js'

export * from './app.js'
export { default } from './app.js'

bugs.areFixed = true

export const { Archive } = unhosted

export const checkout = workflow('checkout', { shards: 2 }, async (ctx, id) => {
  const invoice = await ctx.step('invoice', async () => 'x'.repeat(2_000_000))
  await ctx.call(Account, id).deposit(1)
  await ctx.waitForSignal('paid')
  await ctx.transaction('open the gate', async (tx) => tx.put(['work', 'gates', id], true))
  return `${invoice.length} ${await ctx.child(fragile, id)}`
})
