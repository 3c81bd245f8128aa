/** The code of docs/guides/workflow-recipes.md. Its tests are in test/app/runtime/workflows: temporal and endings. */
import { type App, entity, queuedId, RejectedError, RetryAfter, workflow } from 'holdfast/app'

/** Stands for other systems. Tests replace its method. */
export const api = {
  post: async (request: string, _options?: { signal: AbortSignal; idempotencyKey?: string }): Promise<string> =>
    request,
}

export const claim = workflow('claim', async (ctx, id: string) => {
  const verdict = await ctx.race(
    () => ctx.waitForSignal('approve').then(() => 'approved'),
    () => ctx.waitForSignal('reject').then(() => 'rejected'),
    () => ctx.sleep('deadline', '3d').then(() => 'expired'),
  )
  if (verdict === 'approved') await ctx.step('pay', { subject: id }, (step) => api.post(`pay ${id}`, step))
  return verdict
})

const PERIOD_MS = 30 * 86_400_000

export const subscription = workflow('subscription', async (ctx, input: { customer: string; due: Date }) => {
  const { customer, due } = input
  if (await ctx.waitForSignal('unsubscribe', { timeout: due })) return
  const subject = `${customer} ${due.toISOString()}`
  await ctx.step('bill', { subject }, (step) => api.post(`bill ${customer}`, step))
  return ctx.continueAsNew({ ...input, due: new Date(due.getTime() + PERIOD_MS) })
})

export const auction = workflow('auction', async (ctx, firstEnd: Date) => {
  let end: Date | undefined = firstEnd
  while (end !== undefined) {
    if (ctx.shouldContinueAsNew) return ctx.continueAsNew(end)
    ctx.publish('end', end)
    end = await ctx.waitForSignal<Date>('move', { timeout: end })
  }
  return ctx.step('close', () => api.post('close'))
})

export const packing = workflow('packing', async (ctx) => {
  const packed = ctx.step('pack', () => api.post('pack'))
  const isLate = await ctx.race(
    () => packed.then(() => false),
    () => ctx.sleep('patience', '20s').then(() => true),
  )
  if (isLate) await ctx.step('apologize', () => api.post('apologize'))
  return packed
})

export const quotes = workflow('quotes', (ctx, carriers: string[]) => {
  const ask = (carrier: string) => ctx.step(`ask ${carrier}`, ({ signal }) => api.post(carrier, { signal }))
  return ctx.race(
    () => Promise.all(carriers.map(ask)),
    () => ctx.sleep('deadline', '10s').then(() => null),
  )
})

export const download = workflow('download', (ctx) =>
  ctx.step('poll', async () => {
    const status = await api.post('status')
    if (status === 'pending') throw new RetryAfter('1m')
    return status
  }),
)

export const signature = workflow('signature', async (ctx) => {
  const question = ctx.uuid()
  const signed = ctx.waitForSignal<string>('signed', { question, timeout: '14d' })
  await ctx.step('ask', () => api.post(`sign ${ctx.runId} ${question}`))
  return signed
})

export const payment = workflow('payment', async (ctx) => {
  const authorized = ctx.step('authorize', (step) => api.post('authorize', step))
  ctx.onUpdate('authorization', () => authorized)
  await authorized
  await ctx.sleep('settlement', '1d')
  return ctx.step('capture', { subject: ctx.runId }, (step) => api.post('capture', step))
})

export const licences = workflow('licences', async (ctx, initiallyFree: number) => {
  let free = initiallyFree
  let isBusy = false
  const removeHandler = ctx.onUpdate('assign', async (user: string) => {
    await ctx.condition(() => !isBusy)
    isBusy = true
    try {
      if (free === 0) throw new RejectedError('NONE_LEFT')
      await ctx.step(`activate ${user}`, () => api.post(`activate ${user}`))
      free--
    } finally {
      isBusy = false
    }
  })
  await ctx.condition(() => ctx.shouldContinueAsNew)
  removeHandler()
  await ctx.condition(() => ctx.allHandlersFinished)
  return ctx.continueAsNew(free)
})

export const importRow = workflow('import-row', (ctx, row: number) => ctx.step('save', () => api.post(`save ${row}`)))

export const importPages = workflow('import-pages', async (ctx, page: number) => {
  const rows: number[] = JSON.parse(await ctx.step('list', () => api.post(`list ${page}`)))
  if (rows.length === 0) return
  await ctx.map(importRow, rows, { concurrency: 2, collect: false })
  return ctx.continueAsNew(page + 1)
})

export interface Message {
  readonly user: string
  readonly text: string
}

export const deliver = workflow('deliver', { queue: ({ user }: Message) => user }, (ctx, { text }: Message) =>
  ctx.step('deliver', () => api.post(`deliver ${text}`)),
)

export const Mailbox = entity(
  'mailbox',
  { initialState: () => ({ count: 0 }), events: { added: (state) => state.count++ } },
  {
    commands: {
      add(ctx, text: string) {
        ctx.emit('added')
        const message = { user: ctx.id, text }
        const id = queuedId(deliver, message, ctx.scopedId(`message-${ctx.state.count}`))
        ctx.send(deliver, id).start(message)
      },
    },
  },
)

export const digest = workflow('digest', async (ctx, user: string) => {
  const texts: string[] = []
  while (texts.length < 100) {
    const text = await ctx.waitForSignal<string>('event', { timeout: '1m' })
    if (text === undefined) break
    texts.push(text)
  }
  await ctx.step('send', () => api.post(`mail ${user} ${texts.join()}`))
})

export async function notify(app: App, user: string, text: string): Promise<void> {
  await app.start(digest, user, { id: user, reuseId: 'ifEnded', withSignal: { name: 'event', data: text } })
}

export const reindex = workflow('reindex', async (ctx) => {
  const pages: string[] = []
  const removeHandler = ctx.onSignal('changed', (page: string) => pages.push(page))
  while (pages.length < 100) {
    const count = pages.length
    const hasMore = await ctx.condition(() => pages.length > count, { timeout: '10s' })
    if (!hasMore) break
  }
  removeHandler()
  await ctx.step('index', () => api.post(`index ${pages.join()}`))
})

export async function onChange(app: App, site: string, page: string): Promise<void> {
  await app.start(reindex, undefined, { id: site, reuseId: 'ifEnded', withSignal: { name: 'changed', data: page } })
}
