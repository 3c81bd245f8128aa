import { collection, entity, RejectedError } from 'holdfast/app'
import { z } from 'zod'

const Payment = z.object({ id: z.string().max(100), cents: z.int() })
type Payment = z.infer<typeof Payment>

export const Paid = collection('paid', { schema: z.object({ id: z.string() }), key: ['id'], ttl: '30d' })
export const Lines = collection('lines', { schema: z.object({ at: z.int(), cents: z.int() }), key: ['at', 'seq'] })

export const Wallet = entity(
  'wallet',
  {
    initialState: () => ({ balance: 0 }),
    events: { paid: (state, cents: number) => (state.balance += cents) },
    collections: [Paid, Lines],
  },
  {
    schemas: { pay: [z.array(Payment).max(500)] },
    commands: {
      pay(ctx, batch: Payment[]) {
        for (const { id, cents } of batch) {
          if (ctx.rows(Paid).get([id])) continue
          if (ctx.state.balance + cents < 0) throw new RejectedError('NO_FUNDS')
          ctx.rows(Paid).put({ id })
          ctx.rows(Lines).append({ at: ctx.nowMs, cents })
          ctx.emit('paid', cents)
        }
        return ctx.state.balance
      },
    },
    reads: { pay: (_, batch) => batch.map(({ id }) => Paid.at([id])) },
  },
)
