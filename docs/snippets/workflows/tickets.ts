import { NonRetryableError, workflow } from 'holdfast/app'
import { z } from 'zod'
import { charge, refund, Seats } from './booking.js'

export { charge, refund, Seats }

/** Stands in for a mail server. */
export const mail = { sent: [] as string[], send: async (text: string) => void mail.sent.push(text) }

export const review = workflow('review', { signals: { verdict: z.boolean() } }, async (ctx, title: string) => {
  for (let day = 1; day <= 3; day++) {
    await ctx.step('remind', () => mail.send(`Please review ${title}`))
    const verdict = await ctx.waitForSignal('verdict', { timeout: '1d' })
    if (verdict !== undefined) return verdict
  }
  return false
})

export const ticket = workflow('ticket', { onFailure: 'fail' }, async (ctx, cents: number) => {
  const seats = ctx.call(Seats, 'tonight')
  await seats.add(1).compensate((undo) => undo.call(Seats, 'tonight').add(-1))
  await ctx.run(charge, cents).compensate((undo) => undo.run(refund))
  if (ctx.patched('receipt', ctx.runId)) await ctx.step('receipt', () => mail.send(`You paid ${cents}`))
})

export const tally = workflow('tally', async (ctx, total: number) => {
  while (!ctx.shouldContinueAsNew) {
    const amount = await ctx.waitForSignal<number>('amount')
    if (amount === 0) return total
    total += amount
  }
  return ctx.continueAsNew(total)
})

export const release = workflow('release', (ctx, seats: number) =>
  ctx.transaction('release', (tx) => tx.increment('free seats', seats)),
)

export const reserve = workflow('reserve', { onFailure: 'fail' }, async (ctx, seats: number) => {
  const reserved = ctx.transaction('reserve', async (tx) => {
    const free = (await tx.get<number>('free seats')) ?? 0
    if (free < seats) throw new NonRetryableError('sold out')
    tx.put('free seats', free - seats)
  })
  await reserved.compensate((undo) => undo.child(release, seats))
  await ctx.run(charge, 4_000 * seats).compensate((undo) => undo.run(refund))
})
