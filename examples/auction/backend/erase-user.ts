import { workflow } from 'holdfast/app'
import { Auction } from './auction'
import { payment } from './payment'

/** This run holds the user's id too, so it is kept only briefly. */
export const eraseUser = workflow('erase-user', { retention: '1m' }, async (ctx, user: string) => {
  const auctions = await ctx.step('find auctions', async ({ app }) => {
    const ids: string[] = []
    for await (const { id } of app.index(Auction, 'byBidder').scan({ prefix: [user] })) ids.push(id)
    return ids
  })
  for (const id of auctions) {
    // An auction that has been deleted meanwhile still has a history to erase.
    await ctx.call(Auction, id).forget(user).catch(ignoreNotFound)
    await ctx.step(`erase ${id}`, ({ app }) => app.eraseHistory(Auction, id))
  }
  // While a payment is under way, this step fails. A stuck one may take days, so the retries go on for weeks.
  const retries = { maxAttempts: 750, backoff: { max: '1h' } } as const
  await ctx.step('delete payments', retries, ({ app }) =>
    app.listRuns({ workflow: payment, labels: { user } }).delete(),
  )
})

function ignoreNotFound(error: { code?: string }): void {
  if (error.code !== 'NOT_FOUND') throw error
}
