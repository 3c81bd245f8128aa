import { describe, expect, it } from 'vitest'
import {
  graph,
  NonRetryableError,
  type Run,
  type RunStatus,
  task,
  type Workflow,
  workflow,
} from '../../../../src/app/index.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { errorOf, scenario, take } from '../entities/fixtures.js'
import { Account, balanceOf } from './fixtures.js'

const ONE_SHARD = { shards: 1 }

function fixture() {
  const world = { isBroken: true, undone: 0 }
  const fragile = task('fragile', () => {
    if (world.isBroken) throw new NonRetryableError('out of order')
    world.undone++
    return { done: 1 }
  })
  const doomed = task('doomed', () => {
    throw new NonRetryableError('declined')
  })
  const leaf = graph('leaf', ONE_SHARD, (w, _: unknown) => w.run(fragile))
  const badUndo = graph('bad-undo', { ...ONE_SHARD, onFailure: 'fail' }, (w, _: unknown) => {
    const booked = w.call(Account, 'seats').add(1)
    w.compensate(booked).run(fragile)
    return w.after(booked).run(doomed)
  })
  const unsure = graph('unsure', { ...ONE_SHARD, onFailure: 'fail' }, (w, _: unknown) => {
    w.compensate(w.run(flaky)).call(Account, 'seats').add(1)
  })
  const flaky = task('flaky', { maxAttempts: 1 }, () => {
    throw new Error('connection reset')
  })
  const leaves: Record<string, Workflow<unknown>> = { leaf, badUndo, unsure }
  const middle = graph('middle', ONE_SHARD, (w, name: string) => w.child(leaves[name]!, 0))
  const top = graph('top', { ...ONE_SHARD, runTimeout: '60s' }, (w, [shape, name]: [string, string]) => {
    const paid = w.call(Account, 'paid').add(5)
    w.compensate(paid).call(Account, 'paid').add(-5)
    const [next, child] = [w.after(paid), leaves[name]!]
    if (shape === 'child') next.child(child, 0)
    if (shape === 'grandchild') next.child(middle, name)
    if (shape === 'map')
      next.map(
        child,
        Array.from({ length: 20 }, () => 0),
      )
    if (shape === 'compensation') w.compensate(next.call(Account, 'seats').add(1)).child(child, 0)
    if (shape === 'compensation') next.waitForSignal('never', { timeout: '1s', onTimeout: 'fail' })
  })
  const workflows = [top, middle, leaf, badUndo, unsure, Account]
  return { world, top, badUndo, fragile, workflows, modules: [...workflows, fragile, doomed, flaky] }
}

async function expectStatus(cluster: SimulatedCluster, run: Run, status: RunStatus, afterMs = 3_000): Promise<void> {
  await cluster.clock.sleep(afterMs)
  expect((await run.describe()).status).toBe(status)
}

const SHAPES = ['child', 'grandchild', 'map']

describe('a run with a stuck descendant', () => {
  it('logs one warning, which names that descendant, each time that it gets stuck', () => {
    const { top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster, hosts }) => {
      const warnings = () => hosts.flatMap(({ logs }) => logs).filter((line) => line.includes('is stuck'))
      const run = await app.start(top, ['grandchild', 'leaf'])
      await expectStatus(cluster, run, 'stuck')
      expect(warnings()).toEqual([
        expect.stringMatching(/^warn: the run leaf\/.* at fragile: .*order.*workflow describe/),
      ])
      await run.retry()
      await expectStatus(cluster, run, 'stuck')
      expect(warnings()).toHaveLength(2)
    })
  })

  it.each([...SHAPES, 'compensation'])('is stuck, names it, and is repaired from the top: %s', (shape) => {
    const { world, top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster }) => {
      const run = await app.start(top, [shape, 'leaf'])
      await expectStatus(cluster, run, 'stuck')
      expect((await run.describe()).stuckOn).toMatchObject({ workflow: 'leaf', step: 'fragile' })
      expect(await errorOf(run.result())).toMatch(/^STUCK.*leaf\/\$.* at fragile: .*out of order/)
      expect(await run.retry()).toBe(shape === 'map' ? 20 : 1)
      await expectStatus(cluster, run, 'stuck')
      world.isBroken = false
      expect(await app.listRuns({ workflow: top, status: 'stuck' }).retry()).toBe(1)
      const ended = await run.result().then(
        () => 'completed',
        ({ code }) => code,
      )
      expect(ended).toBe(shape === 'compensation' ? 'FAILED' : 'completed')
    })
  })

  it('names one descendant after another while they are repaired directly', () => {
    const { top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster }) => {
      const run = await app.start(top, ['map', 'leaf'])
      for (let left = 20; left > 0; left--) {
        await expectStatus(cluster, run, 'stuck', 1_000)
        const { stuckOn, steps } = await run.describe()
        expect(steps.at(-1)!.children!.stuck).toHaveLength(left)
        await app.getRun(stuckOn!.workflow, stuckOn!.id).complete('fragile', 1)
      }
      await expectStatus(cluster, run, 'completed')
    })
  })

  it('keeps its caller waiting if the descendant only lacks a worker, and continues with one', () => {
    const { world, top, workflows, fragile } = fixture()
    world.isBroken = false
    return scenario({ modules: workflows }, async ({ app, cluster }) => {
      const run = await app.start(top, ['grandchild', 'leaf'])
      const result = run.result({ timeout: '50s' })
      await expectStatus(cluster, run, 'stuck', 20_000)
      await cluster.host({ name: 'test', modules: [fragile] })
      await result
      expect((await run.history()).map(({ type }) => type)).toContain('childResumed')
    })
  })

  it('behaves the same if it is a workflow function', () => {
    const { world, badUndo, modules } = fixture()
    const order = workflow('order', ONE_SHARD, async (ctx) => {
      await ctx
        .call(Account, 'paid')
        .add(5)
        .compensate((undo) => undo.call(Account, 'paid').add(-5))
      await ctx.child(badUndo, 0)
    })
    return scenario({ modules: [...modules, order] }, async ({ app, cluster }) => {
      const run = await app.start(order)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*bad-undo/)
      await run.cancel()
      await expectStatus(cluster, run, 'stuck')
      expect(await balanceOf(app, 'paid')).toBe(0)
      world.isBroken = false
      expect(await run.retry()).toBe(1)
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
    })
  })

  it('can be cancelled before its child has started, and leaves no child running', () => {
    const waiting = graph('waiting', ONE_SHARD, (w, _: unknown) => w.waitForSignal('never'))
    const parent = graph('parent', ONE_SHARD, (w) => w.child(waiting, 0))
    return scenario({ modules: [parent] }, async ({ app, cluster }) => {
      const run = await app.start(parent)
      await cluster.clock.sleep(1_000)
      await run.cancel()
      await cluster.host({ name: 'test', modules: [waiting] })
      await expectStatus(cluster, run, 'cancelled', 5_000)
      expect(await take(1, app.listRuns({ workflow: waiting, status: 'running' }))).toEqual([])
    })
  })

  it('says which run needs a decision', () => {
    const { top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster }) => {
      const run = await app.start(top, ['grandchild', 'unsure'])
      await expectStatus(cluster, run, 'stuck')
      for (const repair of [run.retry(), run.retry('middle'), run.complete('middle')].map(errorOf))
        expect(await repair).toMatch(/^INVALID_STATE.*holdfast workflow describe 'unsure\/\$/)
    })
  })

  it.each(SHAPES)('is cancelled without reporting the old cause: %s', (shape) => {
    const { top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster }) => {
      const run = await app.start(top, [shape, 'leaf'])
      await expectStatus(cluster, run, 'stuck')
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(await balanceOf(app, 'paid')).toBe(0)
    })
  })

  it.each(
    SHAPES.flatMap(
      (shape) =>
        [
          [shape, 'cancelled'],
          [shape, 'failed'],
        ] as const,
    ),
  )('refunds although the compensation of a descendant fails: %s, %s', (shape, ending) => {
    const { world, top, modules } = fixture()
    return scenario({ modules }, async ({ app, cluster }) => {
      const run = await app.start(top, [shape, 'badUndo'])
      await expectStatus(cluster, run, 'stuck')
      expect(await balanceOf(app, 'paid')).toBe(5)
      if (ending === 'cancelled') await run.cancel()
      await expectStatus(cluster, run, 'stuck', ending === 'cancelled' ? 3_000 : 60_000)
      expect(await run.describe()).toMatchObject({ endingAs: ending, stuckOn: { workflow: 'bad-undo' } })
      expect(await balanceOf(app, 'paid')).toBe(0)
      world.isBroken = false
      await run.retry()
      await expectStatus(cluster, run, ending)
      expect(world.undone).toBe(shape === 'map' ? 20 : 1)
    })
  })
})
