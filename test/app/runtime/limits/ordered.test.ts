import { describe, expect, it, vi } from 'vitest'
import { fn, graph, type Limit, limit, task, workflow } from '../../../../src/app/index.js'
import { genericLimiter } from '../../../../src/app/runtime/storage/inspect/limits.js'
import { testEntity } from '../../../../src/testing/index.js'
import { errorOf, scenario, suspend } from '../entities/fixtures.js'
import { inOrder, OrderedApp, range } from './ordered-fixtures.js'

it('runs a burst of starts by an entity in order', () => {
  const t = new OrderedApp()
  return t.run(async () => {
    await t.burst(range(0, 40))
    await t.expectOrder(range(0, 40))
    expect(t.warnings).toEqual([])
  })
})

it('answers a start only once its run has a place, even if the limiter is slow', () => {
  const t = new OrderedApp()
  const body = async () => {
    await suspend(t.cluster, genericLimiter as never, 'in-order/k')
    const onStarted = vi.fn()
    const start = t.app.start(t.deliver, { n: 0, key: 'k' }).then(onStarted)
    await t.sleep(12_000)
    expect(onStarted).not.toHaveBeenCalled()
    await t.app.resumeEntity(genericLimiter.type, 'in-order/k')
    await start
    await t.expectOrder([0])
  }
  return t.run(body, { hosts: [t.modules] })
})

it('shows a unit test only the start that the entity has sent', () => {
  const sender = testEntity(new OrderedApp().Sender)
  sender.call.add([{ n: 0 }])
  expect(sender.messages).toMatchObject([{ type: 'deliver', name: 'start' }])
})

it('lets one command make 2,000 ordered starts', () => {
  const sender = testEntity(new OrderedApp().Sender)
  sender.call.add(range(0, 2_000).map((n) => ({ n })))
  expect(sender.messages).toHaveLength(2_000)
})

describe('where no order can be kept', () => {
  /** As JavaScript passes it. The compiler refuses these programs: see test/types/mistakes.ts. */
  const untyped = inOrder as unknown as Limit
  const other = limit('other', { concurrency: 1, ordered: true })
  const ON_A_WORKFLOW = "put it on a workflow, as in workflow('name', { limit: (input) => theLimit.key(input.key) }"
  const chosen = (() => inOrder.key('k')) as unknown as Limit
  const NOT_A_FUNCTION = 'or put the function on a workflow that does the work in a step'
  const OF_ONE = 'as in { concurrency: 1, ordered: true }'

  it.each<[string, () => unknown, string]>([
    ['a task', () => task('a', { limit: untyped }, () => {}), ON_A_WORKFLOW],
    ['withLimit', () => task('a', () => {}).withLimit(untyped.key('k')), ON_A_WORKFLOW],
    ['a fn', () => fn('a', { limit: [untyped] }, () => {}), ON_A_WORKFLOW],
    ['a task that chooses its limit', () => task('a', { limit: chosen }, () => {}), NOT_A_FUNCTION],
    ['a fn that chooses its limit', () => fn('a', { limit: chosen }, () => {}), NOT_A_FUNCTION],
    ['a concurrency of 2', () => limit('a', { concurrency: 2 as 1, ordered: true }), OF_ONE],
    ['a rate alone', () => limit('a', { rate: { count: 1, per: '1s' }, ordered: true }), OF_ONE],
    ['two ordered limits', () => graph('a', { limit: [inOrder, other] }, () => {}), 'in-order and other; keep one'],
  ])('the definition of %s is refused', (_, define, advice) => {
    expect(define).toThrow(advice)
  })

  const queued = workflow('queued', { limit: inOrder }, async (_ctx, _n: number) => {})
  const onFailure = 'fail'
  const AS_A_START = 'await ctx.send(workflow, id).start(input)'

  it.each([
    ['a step', workflow('a', { onFailure }, (ctx) => ctx.step('s', { limit: untyped }, () => {})), ON_A_WORKFLOW],
    [
      'a transaction',
      workflow('a', { onFailure }, (ctx) => ctx.transaction('s', { limit: untyped }, async () => {})),
      ON_A_WORKFLOW,
    ],
    [
      'a step that chooses its limit',
      workflow('a', { onFailure }, (ctx) => ctx.step('s', { limit: chosen }, () => {})),
      NOT_A_FUNCTION,
    ],
    [
      'a transaction that chooses its limit',
      workflow('a', { onFailure }, (ctx) => ctx.transaction('s', { limit: chosen }, async () => {})),
      NOT_A_FUNCTION,
    ],
    ['a child', workflow('a', { onFailure }, (ctx) => ctx.child(queued, 1)), AS_A_START],
    ['a child of a graph', graph('a', { onFailure }, (w) => w.child(queued, 1)), AS_A_START],
    ['a map', graph('a', { onFailure }, (w) => w.map(queued, [1, 2])), AS_A_START],
    ['two chosen limits', workflow('a', { limit: () => [inOrder, other] }, async () => {}), 'keep one'],
  ])('a run with %s fails', (_, definition, advice) =>
    scenario({ modules: [definition, queued] }, async ({ app }) => {
      expect(await errorOf(app.invoke('a', undefined, { timeout: '1m' }))).toContain(advice)
    }),
  )
})
