import { workflow } from 'holdfast/app'
import { Account, REVENUE } from './account.js'
import { Cart } from './cart.js'
import { Customer, Sku } from './catalog.js'
import { checkout } from './checkout.js'
import { customers } from './customers.js'
import { orders } from './orders.js'
import { endAllSessions } from './sessions.js'
import { Stock } from './stock.js'

/** Forgets a customer. This run holds the name too, so it is kept for only a minute. */
export const eraseCustomer = workflow(
  'erase-customer',
  { input: Customer, retention: '1m', shards: 1 },
  async (ctx, name) => {
    // The row stays until the end, so that nobody can sign up under the name and find the orders.
    await ctx.step('lock-out', async ({ db }) => {
      const customer = await customers.in(db).get([name])
      if (customer !== undefined) await customers.in(db).put({ ...customer, passwordHash: null })
      await endAllSessions(db, name)
    })

    // This waits until a checkout that the cart has just sent has started, so that the next step finds it.
    await ctx.step('cart', async ({ app }) => {
      await app.deleteEntity(Cart, name)
      await app.eraseHistory(Cart, name)
    })

    await ctx.step('checkouts', async ({ app }) => {
      const runs = app.listRuns({ workflow: checkout, labels: { customer: name } })
      await runs.cancel()
      // This fails, and is retried, while an open order is still giving its stock back.
      await runs.delete()
    })

    await ctx.step('account', async ({ app }) => {
      await app.deleteEntity(Account, name)
      await app.eraseHistory(Account, name)
      // These histories record the calls of checkouts, whose ids begin with the name.
      for (const sku of Sku.options) await app.eraseHistory(Stock, sku)
      await app.eraseHistory(Account, REVENUE)
    })

    await ctx.step('rows', async ({ db }) => {
      for await (const { id } of orders.in(db).scan({ prefix: [name] })) await orders.in(db).delete([name, id])
      // A login may have been checking its password during the first step.
      await endAllSessions(db, name)
      await customers.in(db).delete([name])
    })
  },
)
