import { type App, expose, NonRetryableError, workflow } from 'holdfast/app'
import { z } from 'zod'

export const payment = workflow('payment', { input: z.int().positive(), shards: 4 }, (ctx, cents) =>
  ctx.step('charge', () => {
    if (cents > 10_000) throw new NonRetryableError('the card was declined')
  }),
)

export function pay(app: App, tenant: string, cents: number) {
  return app.start(payment, cents, { labels: { tenant } })
}

export function stuckPayments(app: App, tenant: string) {
  return app.listRuns({ workflow: payment, status: 'stuck', labels: { tenant } })
}

export const payments = expose(payment, {
  authorize: 'everybody',
  labels: ({ caller }) => ({ tenant: caller?.split('@')[1] ?? 'guests' }),
})
