import { entity, fn, graph, NonRetryableError, type StepOutcome, task } from 'holdfast/app'

export const Seats = entity(
  'seats',
  { initialState: () => ({ count: 0 }), events: { added: (state, by: number) => (state.count += by) } },
  { commands: { add: (ctx, by: number) => ctx.emit('added', by) }, views: { count: (state) => state.count } },
)

/** Stands in for a payment provider. A key is charged at most once, and not at all after it has been reversed. */
export const bank = {
  charges: new Map<string, number>(),
  charge(key: string, cents: number): boolean {
    if (cents > 10_000) return false
    if (!this.charges.has(key)) this.charges.set(key, cents)
    return true
  },
  reverse(key: string): void {
    this.charges.set(key, 0)
  },
}

export const charge = task('charge', { timeout: '30s' }, (ctx, cents: number) => {
  if (!bank.charge(ctx.idempotencyKey, cents)) throw new NonRetryableError('card declined')
})

export const refund = task('refund', (ctx, outcome: StepOutcome<void>) => {
  if (outcome.status !== 'failed') bank.reverse(ctx.compensates!) // by the charge's key, since it may have no result
})

export const booking = graph('booking', { onFailure: 'fail', runTimeout: '1d' }, (w, cents: number) => {
  const booked = w.call(Seats, 'tonight').add(1)
  w.compensate(booked).call(Seats, 'tonight').add(-1)
  const paid = w.after(booked).run(charge, cents)
  w.compensate(paid).run(refund)
  return w.after(paid).waitForSignal<string>('checked-in')
})

export const split = task('split', (_, text: string) => text.split(' '))
export const measure = fn('measure', (_, word: string) => word.length)
export const lengths = graph('lengths', (w, text: string) => w.map(measure, w.run(split, text), { concurrency: 10 }))
