import { z } from 'zod'
import { expose, NonRetryableError, RejectedError, workflow } from '../../../../src/app/index.js'

/** A bar tab, which takes every kind of message. It asks two questions, one after the other. */
export const tab = workflow(
  'tab',
  {
    shards: 1,
    input: z.int(),
    signals: { tip: z.int(), approve: z.boolean(), close: z.boolean() },
    updates: { add: { input: z.int(), output: z.int() }, reach: { input: z.int() }, crash: {}, hidden: {} },
    published: { total: z.int(), answers: z.array(z.boolean()), unset: z.int(), hidden: z.int() },
    onFailure: 'fail',
  },
  async (ctx, opening) => {
    let total = opening
    const answers: boolean[] = []
    ctx.publish('total', () => total)
    ctx.publish('answers', () => answers)
    ctx.onSignal('tip', (cents) => (total += cents))
    ctx.onUpdate('add', (cents) => {
      if (cents < 0) throw new RejectedError('NEGATIVE')
      total += cents
      return total
    })
    ctx.onUpdate('reach', (cents) => ctx.condition(() => total >= cents))
    ctx.onUpdate('crash', () => {
      throw new Error('a secret', { cause: 'another secret' })
    })
    async function ask() {
      for (const question of ['first', 'second']) answers.push(await ctx.waitForSignal('approve', { question }))
    }
    // A cancel rejects the open question, which Vitest would report.
    ask().catch(() => {})
    if (!(await ctx.waitForSignal('close'))) throw new NonRetryableError('UNPAID')
    return total
  },
)

export const TAB_PARTS = {
  operations: ['start', 'result', 'cancel'],
  signals: ['tip', 'approve', 'close'],
  updates: ['add', 'reach', 'crash'],
  published: ['total', 'answers', 'unset'],
  reuseId: 'ifEnded',
  authorize: 'everybody',
  authorizeId: () => true,
} as const

export const tabConfig = { expose: [expose(tab, TAB_PARTS)] }
