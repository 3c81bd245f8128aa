import { describe, expect, it } from 'vitest'
import {
  type App,
  fn,
  type GraphBuilder,
  graph,
  NonRetryableError,
  type Ref,
  type Run,
  task,
} from '../../../../src/app/index.js'
import type { CompensationOptions } from '../../../../src/app/model/workflow/api/builder-types.js'
import { errorOf, scenario } from '../entities/fixtures.js'
import { Account, balanceOf } from './fixtures.js'

const shards = 1
const UNDECIDED = /^STUCK.*may have taken effect/
const charge = task('charge', { maxAttempts: 1 }, () => Promise.reject(new Error('connection reset')))

describe('a command that compensates', () => {
  const flow = graph('flow', { shards, onFailure: 'fail' }, (w, options: CompensationOptions | null) =>
    (options ? w.compensate(w.run(charge), options) : w.compensate(w.run(charge))).call(Account, 'a').add(5),
  )

  it('is skipped if its task never left the queue', () =>
    scenario({ modules: [flow, Account] }, async ({ app }) => {
      const run = await app.start(flow, null)
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(await balanceOf(app, 'a')).toBe(0)
    }))

  it('counts a queued task as unknown after a change of owner', () =>
    scenario({ modules: [flow, Account] }, async ({ app, hosts }) => {
      const run = await app.start(flow, null)
      await hosts[0]!.restart()
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(UNDECIDED)
    }))

  it('waits for a decision about an unknown outcome, which a bulk retry does not make', () =>
    scenario({ modules: [flow, charge, Account] }, async ({ app }) => {
      for (const [decision, balance] of [
        ['complete', 0],
        ['retry', 5],
      ] as const) {
        const run = await app.start(flow, null)
        expect(await errorOf(run.result())).toMatch(UNDECIDED)
        expect(await run.retry()).toBe(0)
        await run[decision]('account.add')
        expect(await errorOf(run.result())).toMatch(/^FAILED/)
        expect(await balanceOf(app, 'a')).toBe(balance)
      }
    }))

  it('follows onUnknown', () =>
    scenario({ modules: [flow, charge, Account] }, async ({ app }) => {
      for (const [onUnknown, balance] of [
        ['skip', 0],
        ['run', 5],
      ] as const) {
        expect(await errorOf(app.invoke(flow, { onUnknown }))).toMatch(/^FAILED/)
        expect(await balanceOf(app, 'a')).toBe(balance)
      }
      expect(await errorOf(app.start(flow, { onUnknown: 'guess' as never }))).toMatch(/^INVALID_ARGUMENT.*guess/)
    }))

  it('does not refund a rejected command that was completed manually', () => {
    const pay = graph('pay', { shards }, (w) => {
      w.compensate(w.call(Account, 'a').add(-5)).call(Account, 'a').add(5)
      return w.waitForSignal('never')
    })
    return scenario({ modules: [pay, Account] }, async ({ app }) => {
      const run = await app.start(pay)
      expect(await errorOf(run.result())).toMatch(/NO_FUNDS/)
      await run.complete('account.add')
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(UNDECIDED)
    })
  })
})

describe('unfinished work of children that have no compensations', () => {
  const credit = fn('credit', { shards }, async ({ app }, id: string) => {
    await app.entity(Account, id).add(1)
    if (id === 'b') throw new Error('connection reset')
  })
  const undo = graph('undo', { shards }, (w, id: string) => w.call(Account, id).add(-1))

  it('is not forgotten by the parent', () => {
    const flow = graph('flow', { shards, onFailure: 'fail' }, (w) =>
      w.compensate(w.child(credit, 'b')).child(undo, 'b'),
    )
    return scenario({ modules: [flow, credit, undo, Account] }, async ({ app }) => {
      const run = await app.start(flow)
      expect(await errorOf(run.result())).toMatch(UNDECIDED)
      await run.retry('undo')
      expect(await errorOf(run.result())).toMatch(/^FAILED/)
      expect(await balanceOf(app, 'b')).toBe(0)
    })
  })

  it.each(['wait', 'run', 'skip'] as const)('is handled after the completed items of a map (%s)', (onUnknown) => {
    const flow = graph('flow', { shards, onFailure: 'fail' }, (w) =>
      w.compensate(w.map(credit, [...'abc'], { concurrency: 1 }), { onUnknown }).each(undo),
    )
    return scenario({ modules: [flow, credit, undo, Account] }, async ({ app }) => {
      const balances = () => Promise.all([...'abc'].map((id) => balanceOf(app, id)))
      const run = await app.start(flow)
      if (onUnknown === 'wait') {
        expect(await errorOf(run.result())).toMatch(UNDECIDED)
        expect(await balances()).toEqual([0, 1, 0])
        await run.retry('undo')
      }
      expect(await errorOf(run.result())).toMatch(/^FAILED/)
      expect(await balances()).toEqual([0, onUnknown === 'skip' ? 1 : 0, 0])
    })
  })
})

describe('a retry of a failed child', () => {
  const refuse = task('refuse', () => Promise.reject(new NonRetryableError('refused')))
  const deposit = graph('deposit', { shards }, (w) => w.call(Account, 'a').add(1))
  const depositByTask = task('deposit-by-task', ({ app }) => app.entity(Account, 'a').add(1))
  const undone = (w: GraphBuilder) => {
    const added = w.call(Account, 'b').add(1)
    w.compensate(added).call(Account, 'b').add(-1)
    return added
  }

  /** Starts a run whose child fails after the given step, and waits until it is stuck. */
  function afterFailure(step: (w: GraphBuilder) => Ref<unknown>, body: (run: Run, app: App) => Promise<void>) {
    const child = graph('child', { shards, onFailure: 'fail' }, (w) => w.after(step(w)).run(refuse))
    const parent = graph('parent', { shards }, (w) => w.child(child, undefined))
    return scenario({ modules: [parent, child, deposit, depositByTask, refuse, Account] }, async ({ app }) => {
      const run = await app.start(parent)
      expect(await errorOf(run.result())).toMatch(/^STUCK/)
      await body(run, app)
    })
  }

  it.each<[string, string, (w: GraphBuilder) => Ref<unknown>]>([
    ['a command', 'account.add', (w) => w.call(Account, 'a').add(1)],
    ['a grandchild', 'deposit', (w) => w.child(deposit, undefined)],
    ['a task under a new key', 'deposit-by-task', (w) => w.after(undone(w)).run(depositByTask)],
  ])('must be forced if it repeats %s', (_, name, step) =>
    afterFailure(step, async (run, app) => {
      const rejection = new RegExp(`^INVALID_STATE.*would repeat ${name} of child/.*force`)
      expect(await errorOf(run.retry())).toMatch(rejection)
      expect(await errorOf(run.retry('child'))).toMatch(rejection)
      expect(await app.listRuns({ workflow: 'parent' }).retry()).toBe(0)
      await run.retry('child', { force: true })
      await errorOf(run.result())
      expect(await balanceOf(app, 'a')).toBe(2)
    }),
  )

  it('need not be forced if the child has undone its steps', () =>
    afterFailure(undone, async (run) => expect(await run.retry()).toBe(1)))
})
