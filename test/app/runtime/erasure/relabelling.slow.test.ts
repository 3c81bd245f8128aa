// Whatever a start has stored must be found by the labels that it has given.
import { expect, it } from 'vitest'
import { type App, type Labels, workflow } from '../../../../src/app/index.js'
import { scenario } from '../entities/fixtures.js'

const id = 'a'
const ANN = { user: 'ann' }
const BOB = { user: 'bob' }
const END = { id, withSignal: { name: 'end' } } as const
const REUSE = { ...END, reuseId: 'ifEnded' } as const

const job = workflow('job', { shards: 1 }, (ctx, _input: null) => ctx.waitForSignal('end'))
const parent = workflow('parent', { shards: 1 }, async (ctx, _input: null) => {
  try {
    return await ctx.child(job, null, { id, reuseId: 'ifEnded' })
  } catch (error) {
    return String(error)
  }
})

function afterRunOfAnn(body: (app: App) => Promise<void>) {
  return scenario({ modules: [job, parent] }, async ({ app }) => {
    await app.invoke(job, null, { ...END, labels: ANN })
    await body(app)
  })
}

it.each<Labels | undefined>([undefined, ANN, { plan: 'pro' }])('erases a run that was replaced with %j', (labels) =>
  afterRunOfAnn(async (app) => {
    await app.invoke(job, null, { ...REUSE, labels })
    expect((await app.getRun(job, id).describe()).labels).toEqual({ ...ANN, ...labels })
    expect(await app.listRuns({ workflow: job, labels: ANN }).delete()).toBe(1)
  }),
)

it.each([
  ['a successor with another value', { ...REUSE, labels: BOB }],
  ['a repeated start with another value', { id, labels: BOB }],
  ['a repeated start with another name', { id, labels: { payer: 'bob' } }],
  ['a start with a signal and another value', { ...END, labels: BOB }],
])('rejects %s of a label', (_, options) =>
  afterRunOfAnn(async (app) => {
    await expect(app.start(job, null, options)).rejects.toThrow(/without the label \w+=bob/)
  }),
)

it('rejects a child that would change a label of its id', () =>
  afterRunOfAnn(async (app) => {
    expect(await app.invoke(parent, null, { labels: BOB })).toContain('without the label user=bob')
  }))

it.each([undefined, ANN])('accepts a repeated start with the labels %j', (labels) =>
  afterRunOfAnn(async (app) => {
    expect((await app.start(job, null, { id, labels })).id).toBe(id)
  }),
)
