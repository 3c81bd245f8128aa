import { z } from 'zod'
import { collection, entity, RejectedError } from '../../../../src/app/index.js'

export interface Payment {
  readonly id: string
  readonly cents: number
}

export const Paid = collection('paid', { schema: z.object({ id: z.string() }), key: ['id'], ttl: '1m' })
export const Lines = collection('lines', {
  schema: z.object({ cents: z.int(), note: z.string().optional() }),
  key: ['seq'],
})

/** Counts each payment once within a minute, and keeps a line for it. */
export const Wallet = entity(
  'wallet',
  {
    shards: 2,
    initialState: () => ({ cents: 0, audited: [] as (number | null)[] }),
    events: {
      paid(state, cents: number) {
        state.cents += cents
      },
      audited: (state, cents: number | null) => void state.audited.push(cents),
    },
    collections: [Paid, Lines],
  },
  {
    commands: {
      pay(ctx, batch: Payment[]) {
        const fresh: number[] = []
        for (const { id, cents } of batch) {
          if (ctx.rows(Paid).get([id])) continue
          if (cents < 0) throw new RejectedError('NEGATIVE')
          ctx.rows(Paid).put({ id })
          fresh.push(ctx.rows(Lines).append({ cents, note: 'private' }))
          ctx.emit('paid', cents)
        }
        return fresh
      },
      line: (ctx, seq: number) => ctx.rows(Lines).get([seq])?.cents,
      touch: (ctx, id: string) => ctx.rows(Paid).put({ id }),
      audit: (ctx, seq: number, delayMs: number) => ctx.setTimer(`check:${seq}`, delayMs),
      audited: (ctx) => [...ctx.state.audited],
      close: (ctx) => ctx.delete(),
    },
    timers: { check: (ctx, key) => ctx.emit('audited', ctx.rows(Lines).get([Number(key)])?.cents ?? null) },
    reads: {
      pay: (_ctx, batch) => batch.map(({ id }) => Paid.at([id])),
      line: (_ctx, seq) => [Lines.at([seq])],
      check: (_ctx, key) => [Lines.at([Number(key)])],
    },
    views: { cents: (state) => state.cents },
  },
)
