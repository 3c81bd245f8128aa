// Work that waits through the whole upgrade. It is added to the previous release's project, so it uses only that release's API.
import { setTimeout as sleep } from 'node:timers/promises'
import { entity, fn, limit, workflow } from 'holdfast/app'

const SHARDS = { shards: 2 }

export const Journal = entity(
  'journal',
  {
    ...SHARDS,
    initialState: () => ({ lines: [] }),
    events: { appended: (state, line) => void state.lines.push(line) },
  },
  {
    createdBy: 'any',
    commands: {
      append: (ctx, line) => ctx.emit('appended', line),
      read: (ctx) => [...ctx.state.lines],
    },
  },
)

const provider = limit('provider', { rate: { count: 30, per: '1s' } })
const renderer = limit('renderer', { concurrency: 3 })
const perKey = limit('per-key', { concurrency: 1, perKey: true, ordered: true })

/** Returns when the work began and ended. It is slow, so that backlogs last, until the journal `hurry` has a line. */
async function work(ctx, slowMs) {
  const startMs = Date.now()
  const isHurried = slowMs === 0 || (await ctx.app.entity(Journal, 'hurry').read()).length > 0
  if (!isHurried) await sleep(slowMs)
  return { startMs, endMs: Date.now() }
}

const JOB = { ...SHARDS, maxAttempts: 5 }
export const exportJob = fn('export', { ...JOB, limit: [provider, renderer] }, (ctx) => work(ctx, 2_000))
export const lookupJob = fn('lookup', { ...JOB, limit: provider }, (ctx) => work(ctx, 0))
export const previewJob = fn('preview', { ...JOB, limit: renderer }, (ctx) => work(ctx, 200))

export const notice = workflow('notice', { ...SHARDS, limit: perKey }, async (ctx, number) => {
  await ctx.step('send', (step) => work(step, 2_000))
  await ctx.call(Journal, 'notices').append(number)
})

/** Takes one round for each signal, and returns the number of its payments. */
export const subscription = workflow('subscription', SHARDS, async (ctx, payments) => {
  if ((await ctx.waitForSignal('next')) === 'end') return payments
  await ctx.call(Journal, 'payments').append(payments)
  return ctx.continueAsNew(payments + 1)
})
