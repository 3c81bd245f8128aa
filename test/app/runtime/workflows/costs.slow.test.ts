import { describe, expect, it, vi } from 'vitest'
import { graph, limit, NonRetryableError, task, type WorkflowContext, workflow } from '../../../../src/app/index.js'
import { StepIndex } from '../../../../src/app/model/workflow/state/step-index.js'
import { errorOf, take } from '../entities/fixtures.js'
import { PRODUCTION, Wallet, withHost } from './fixtures.js'

const double = task('double', (_, n: number) => 2 * n)
const limited = task('limited', { limit: limit('api', { concurrency: 10 }) }, (_, n: number) => n)
const count = task('count', (_, ...values: unknown[]) => values.length)
const text = task('text', (_, letter: string) => letter.repeat(2_000))
const upTo = (length: number) => Array.from({ length }, (_, n) => n)

/** Counts how often any code looks at the status or the spec of any step. */
function countReads(): { reads: number } {
  const counter = { reads: 0 }
  const add = Reflect.get(StepIndex.prototype, 'add')
  vi.spyOn(StepIndex.prototype, 'add').mockImplementation(function (this: StepIndex, node) {
    for (const field of ['status', 'spec'] as const) {
      let value: unknown = node[field]
      const get = () => {
        counter.reads++
        return value
      }
      Object.defineProperty(node, field, { get, set: (next) => (value = next) })
    }
    add.call(this, node)
  })
  return counter
}

describe('eight times as many parallel steps take about eight times the work:', () => {
  const fanOut = (step: (ctx: WorkflowContext, n: number) => Promise<unknown>) =>
    workflow('wide', { shards: 1 }, (ctx, width: number) => Promise.all(upTo(width).map((n) => step(ctx, n))))

  it.each<[string, object]>([
    ['tasks', fanOut((ctx, n) => ctx.run(double, n))],
    ['inline steps', fanOut((ctx, n) => ctx.step('inline', () => n))],
    ['tasks with a limit', fanOut((ctx, n) => ctx.run(limited, n))],
    ['timers', fanOut((ctx, n) => ctx.sleep('nap', n))],
    ['commands', fanOut((ctx) => ctx.call(Wallet, 'a').add(1))],
    [
      'tasks of a graph',
      graph('wide', { shards: 1 }, (w, width: number) => w.run(count, ...upTo(width).map((n) => w.run(double, n)))),
    ],
  ])('%s', (_, wide) =>
    withHost(
      [wide, double, limited, count, Wallet],
      async ({ app }) => {
        const counter = countReads()
        await app.invoke('wide', 100)
        const narrow = counter.reads
        await app.invoke('wide', 800)
        vi.restoreAllMocks()
        expect((counter.reads - narrow) / narrow).toBeLessThan(11)
      },
      PRODUCTION,
    ),
  )
})

it('eight times as many compensations take about eight times the work', () => {
  const saga = workflow('saga', { shards: 1 }, async (ctx, width: number) => {
    await Promise.all(upTo(width).map((n) => ctx.run(double, n).compensate((undo) => undo.run(count))))
    throw new NonRetryableError('no')
  })
  return withHost(
    [saga, double, count],
    async ({ app }) => {
      const counter = countReads()
      await errorOf(app.invoke(saga, 20))
      const narrow = counter.reads
      expect(await errorOf(app.invoke(saga, 160))).toMatch(/^FAILED/)
      vi.restoreAllMocks()
      expect((counter.reads - narrow) / narrow).toBeLessThan(11)
    },
    PRODUCTION,
  )
})

it('writes the result of a step once, and still shows it in the graph and the history', () => {
  const letters = workflow('letters', { shards: 1 }, async (ctx) => {
    const values = [await ctx.step('inline', () => 'a'.repeat(2_000)), await ctx.run(text, 'b')]
    return values.join('').length
  })
  return withHost([letters, text], async ({ app, cluster }) => {
    const run = await app.start(letters)
    expect(await run.result()).toBe(4_000)
    const rows = await take(99, cluster.db.scan({ prefix: [['$app', 'test', 'letters', 0]] }))
    for (const source of [rows, await run.describe(), await run.history()])
      expect(JSON.stringify(source).match(/a{2000}|b{2000}/g)).toHaveLength(2)
  })
})
