// The files of this folder are a user's library, which exports whatever it makes and annotates nothing.
import { consumer, entity, fn, graph, limit, type Schema, schedule, task, workflow } from 'holdfast/app'
import { z } from 'zod'

export const Room = entity(
  'room',
  {
    initialState: (id) => ({ id, topic: '', guests: new Set<string>(), notes: [] as { text: string }[] }),
    events: { noted: (state, text: string) => void state.notes.push({ text }) },
    indexes: { byTopic: { on: ['topic'], include: ['notes'] } },
  },
  {
    createdBy: ['note'],
    commands: { note: (ctx, text: string) => ctx.emit('noted', text), notes: (ctx) => ctx.state.notes },
    views: { all: (state) => state, me: { perCaller: ({ caller }) => caller } },
    schemas: { note: [z.string()] },
    live: {
      input: z.object({ x: z.number() }),
      initialState: () => ({ x: 0 }),
      tick() {},
      views: { x: (state) => state.x },
    },
  },
)
export const Plain = entity('plain', { initialState: () => ({}), events: {} }, { commands: {} })

export const mails = limit('mails', { concurrency: 1, perKey: true })
export const mail = task('mail', { limit: mails }, (_, to: string) => to.length)
export const greet = fn('greet', () => 'hello')
export const square = fn('square', { input: z.number().default(1), output: z.number() }, (_, n) => n * n)
export const nightly = schedule('nightly', { cron: '@daily' }, greet)
export const audit = consumer('audit', { source: Room }, () => {})

export const simple = workflow('simple', async (ctx, to: string) => ctx.run(mail, to))
export const review = workflow(
  'review',
  {
    input: z.object({ title: z.string() }),
    signals: { verdict: z.boolean(), snooze: z.number().default(1) },
    updates: { rename: { input: z.string(), output: z.number() }, ping: {} },
    published: { days: z.number() },
  },
  async (ctx) => ctx.waitForSignal('verdict', { timeout: '1d' }),
)
export const plan = graph('plan', (w, to: string) => w.run(mail, to))
export const approval = graph('approval', { signals: { verdict: z.boolean() } }, (w) => w.waitForSignal('verdict'))

export function cell<T>(first: T) {
  return entity('cell', { initialState: () => ({ first }), events: {} }, { commands: { get: () => first } })
}
export function constant<T>(value: T) {
  return workflow('constant', async () => value)
}
export function validated<T>(schema: Schema<T>) {
  return workflow('validated', { input: schema, output: schema, signals: { again: schema } }, async (_, input) => input)
}
export function parser<Parser extends z.ZodType>(input: Parser) {
  return fn('parse', { input }, (_, parsed) => parsed)
}
