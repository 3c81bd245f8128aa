import { describe, expect, it } from 'vitest'
import { graph, NonRetryableError, type StepError, type StepOutcome, task } from '../../../../src/app/index.js'
import { keys } from '../../../../src/app/model/entity/rows.js'
import type { SimulatedCluster } from '../../../../src/testing/index.js'
import { expensive } from '../../../support/cases.js'
import { errorOf, scenario, suspend, take } from '../entities/fixtures.js'
import { Account, balanceOf, onNextAdd, statusesOf } from './fixtures.js'

/** A checkout whose charge behaves as its input says, one word per attempt, and which then waits for a signal. */
function checkoutFixture() {
  const world = { log: [] as string[], cluster: null as SimulatedCluster | null, key: '' }
  const charge = task('charge', { timeout: '3s', maxAttempts: 2 }, async (ctx, script: string) => {
    const behavior = script.split(' ')[ctx.attempt - 1]
    world.key = ctx.idempotencyKey
    if (behavior === 'declines') throw new NonRetryableError('declined')
    if (behavior === 'hangs') await new Promise((_, reject) => ctx.signal.addEventListener('abort', reject))
    if (behavior === 'listens') await new Promise((resolve) => ctx.signal.addEventListener('abort', resolve))
    if (behavior === 'lingers') await world.cluster!.clock.sleep(2_500)
    world.log.push('charge')
    return 'receipt'
  })
  const refund = task('refund', (ctx, label: string, outcome: StepOutcome<string>) => {
    if (ctx.compensates === world.key) world.log.push(`${label} ${outcome.status}`)
  })
  const checkout = graph('checkout', { shards: 1, onFailure: 'fail', runTimeout: '8s' }, (w, script: string) => {
    const paid = w.run(charge, script)
    w.compensate(paid).run(refund, 'refund')
    return w.after(paid).waitForSignal('shipped')
  })
  return { world, checkout, tasks: [charge, refund] }
}

describe('a signal that times out after a step with a compensation', () => {
  const flow = graph('flow', { shards: 1 }, (w, options: object) => {
    const paid = w.call(Account, 'a').add(5)
    w.compensate(paid).call(Account, 'a').add(-5)
    w.after(paid).waitForSignal('confirm', options)
    return paid
  })

  it("undoes the run with onTimeout: 'fail', even if no step needs the signal", () => {
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      await expect(app.invoke(flow, { timeout: '1s', onTimeout: 'fail' })).rejects.toMatchObject({
        code: 'FAILED',
        details: { step: 'confirm', code: 'DEADLINE_EXCEEDED' },
      })
      const confirmed = await app.start(flow, { timeout: '1s', onTimeout: 'fail' })
      await confirmed.signal('confirm')
      expect(await confirmed.result()).toBe(5)
    })
  })

  it('needs a valid onTimeout', () => {
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      expect(await errorOf(app.start(flow, { timeout: '1s' }))).toContain("add onTimeout: 'fail'")
      expect(await errorOf(app.start(flow, { timeout: '1s', onTimeout: 'undo' }))).toContain("'skip' or 'fail'")
      expect(await errorOf(app.start(flow, { onTimeout: 'fail' }))).toContain('give it a timeout')
      expect(await app.invoke(flow, { timeout: '1s', onTimeout: 'skip' })).toBe(5)
    })
  })
})

describe('a compensation', () => {
  expensive(it).each([
    ['declines', 'result', 'FAILED: declined', 'refund failed'],
    ['hangs declines', 'result', 'FAILED: declined', 'refund unknown'],
    ['works', 'result', 'exceeded its timeout', 'charge,refund completed'],
    ['lingers', 'cancel', 'CANCELLED', 'charge,refund completed'],
    ['listens', 'cancel', 'CANCELLED', 'charge,refund unknown'],
    ['hangs', 'cancel', 'CANCELLED', 'refund unknown'],
    ['works', 'terminate', 'TERMINATED', 'charge'],
  ] as const)('of a charge that %s, after %s(): %s, %s', (script, action, error, log) => {
    const { world, checkout, tasks } = checkoutFixture()
    return scenario({ modules: [checkout, ...tasks] }, async ({ app, cluster }) => {
      world.cluster = cluster
      const run = await app.start(checkout, script)
      await cluster.clock.sleep(100)
      if (action !== 'result') await run[action]()
      expect(await errorOf(run.result())).toContain(error)
      expect(world.log.join()).toBe(log)
    })
  })

  it('waits for a running task even if the run moves to a new owner', () => {
    const { world, checkout, tasks } = checkoutFixture()
    return scenario({ modules: [checkout] }, async ({ app, cluster, hosts }) => {
      world.cluster = cluster
      await cluster.host({ name: 'test', modules: tasks })
      const run = await app.start(checkout, 'lingers')
      while (world.key === '') await cluster.clock.sleep(50)
      await run.cancel()
      expect(await run.describe()).toMatchObject({ status: 'running', endingAs: 'cancelled' })
      await hosts[0]!.restart()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(world.log).toEqual(['charge', 'refund completed'])
    })
  })

  it('runs in reverse order, skips a rejected command, and makes the run stuck if it fails', () => {
    const flow = graph('flow', { shards: 1 }, (w) => {
      for (const [id, amount] of [
        ['a', 1],
        ['b', 2],
        ['c', -3],
      ] as const)
        w.compensate(w.call(Account, id).add(amount)).call(Account, id).add(-amount)
    })
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      const run = await app.start(flow)
      expect(await errorOf(run.result())).toMatch(/^STUCK/)
      await app.entity(Account, 'b').add(-2)
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^STUCK/)
      expect(await statusesOf(run)).toBe('completed pending completed stuck failed skipped')
      await app.entity(Account, 'b').add(2)
      expect(await run.retry()).toBe(1)
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(await Promise.all(['a', 'b', 'c'].map((id) => balanceOf(app, id)))).toEqual([0, 0, 0])
    })
  })

  it('keeps the amount that its step has used from being overridden', () => {
    const flow = graph('flow', { shards: 1 }, (w) => {
      const amount = w.waitForSignal<number>('amount')
      const paid = w.call(Account, 'charged').add(amount)
      w.compensate(paid).call(Account, 'refunded').add(amount)
      w.after(paid).call(Account, 'empty').add(-1)
    })
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      const run = await app.start(flow)
      await run.signal('amount', -5)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*add of/)
      await run.override('amount', 5)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*add#3 of/)
      expect(await errorOf(run.override('amount', 500))).toMatch(/^INVALID_STATE.*would undo/)
    })
  })

  it('keeps the completed items of its map from being overridden', () => {
    const add = graph('add', { shards: 1, onFailure: 'fail' }, (w, n: number) => w.call(Account, 'a').add(n))
    const flow = graph('flow', { shards: 1 }, (w) =>
      w.compensate(w.map(add, w.waitForSignal<number[]>('list'))).each(add),
    )
    return scenario({ modules: [flow, add, Account] }, async ({ app }) => {
      const run = await app.start(flow)
      await run.signal('list', [1, -9])
      expect(await errorOf(run.result())).toMatch(/^STUCK/)
      expect(await errorOf(run.override('list', [9, 1]))).toMatch(/^INVALID_STATE.*would undo/)
      await run.override('list', [1, 9])
      await run.result()
      expect(await balanceOf(app, 'a')).toBe(10)
    })
  })

  it('needs no room in the run for its result', () => {
    const flow = graph('flow', { shards: 1, onFailure: 'fail' }, (w) => {
      const large = w.call(Account, 'a').statement(520_000)
      w.compensate(large).call(Account, 'a').statement(5_000)
      w.after(large).call(Account, 'a').statement(5_000)
    })
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      expect(await errorOf(app.invoke(flow))).toMatch(/^FAILED.*available in this run/)
    })
  })

  it.each(['retry', 'complete'] as const)('leaves a failed run, which rejects %s as finished', (repair) => {
    const step = task('step', { maxAttempts: 1 }, () => Promise.reject(new Error('declined')))
    const flow = graph('flow', { shards: 1, onFailure: 'fail' }, (w) => w.run(step))
    return scenario({ modules: [flow, step] }, async ({ app }) => {
      const run = await app.start(flow)
      expect(await errorOf(run.result())).toMatch(/^FAILED/)
      expect(await errorOf(run[repair]('step'))).toMatch(/^FINISHED: .* is failed/)
    })
  })

  it('keeps its step from being restart', () => {
    const step = task('step', (_, _input: unknown) => {})
    const flow = graph('flow', { shards: 1 }, (w) => w.compensate(w.run(step, w.restartInput('again'))).run(step))
    return scenario({ modules: [flow, step] }, async ({ app }) => {
      const run = await app.start(flow)
      await run.result()
      expect(await statusesOf(run)).toBe('pending completed skipped')
      expect(await errorOf(run.restart('again', { value: 1 }))).toMatch(/compensated only once/)
    })
  })
})

describe('a command step', () => {
  const pay = graph('pay', { shards: 1, retention: '1s' }, (w, amount: number) => w.call(Account, 'a').add(amount))
  const limits = { timerIndexPeriodMs: 1_000 }
  const receipts = ({ db }: SimulatedCluster) =>
    take(9, db.scan({ prefix: keys.index({ app: 'test', type: 'account', number: 0 }, 'receipts') }))

  it('makes a new call when it is retried after a rejection, or when its run id is reused', () =>
    scenario({ modules: [pay, Account], limits }, async ({ app, cluster }) => {
      const run = await app.start(pay, -5)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*NO_FUNDS/)
      expect(await app.invoke(pay, 4, { id: 'top-up' })).toBe(4)
      await cluster.clock.sleep(2_500)
      expect(await app.invoke(pay, 3, { id: 'top-up' })).toBe(7)
      await run.retry()
      expect(await run.result()).toBe(2)
    }))

  expensive(it).each([
    ['trimmed', true],
    ['trimmed', false],
    ['purged', true],
    ['purged', false],
  ])('is applied once although the history is %s (delivered before: %s)', (history, isDelivered) =>
    scenario({ modules: [pay], limits }, async ({ app, cluster, hosts }) => {
      const hostAccounts = () => cluster.host({ name: 'test', modules: [Account], limits })
      if (isDelivered) await hostAccounts()
      // The sender crashes as soon as the command has run, before it can record the reply.
      if (isDelivered) onNextAdd.push(() => hosts[0]!.crash())
      const run = await app.start(pay, 5)
      if (!isDelivered) {
        hosts[0]!.crash()
        await hostAccounts()
      }
      await cluster.clock.sleep(2_000)
      expect(await app.entity(Account, 'a').add(0)).toBe(isDelivered ? 5 : 0)
      if (history === 'purged') await app.deleteEntity(Account, 'a')
      await cluster.clock.sleep(8_000)
      expect(await statusesOf(run)).toBe('running')
      await hosts[0]!.restart()
      expect(await run.result()).toBe(5)
      expect(await balanceOf(app, 'a')).toBe(history === 'purged' && isDelivered ? 0 : 5)
      await cluster.clock.sleep(200)
      expect(await receipts(cluster)).toEqual([])
    }),
  )

  it('is stuck while its entity is suspended', () =>
    scenario({ modules: [pay, Account], limits: { noWorkerMs: 200 } }, async ({ app, cluster }) => {
      await suspend(cluster, Account, 'a')
      const run = await app.start(pay, 5)
      await cluster.clock.sleep(1_000)
      expect(await run.describe()).toMatchObject({ status: 'stuck', steps: [{ entity: { type: 'account', id: 'a' } }] })
      expect(await errorOf(run.complete('account.add'))).toMatch(/^INVALID_STATE/)
      await app.resumeEntity(Account, 'a')
      expect(await run.result()).toBe(5)
    }))

  it('is not repeated if its reply is too large', () => {
    const flow = graph('flow', { shards: 1 }, (w) => w.call(Account, 'a').statement(600_000))
    return scenario({ modules: [flow, Account] }, async ({ app }) => {
      const run = await app.start(flow)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*TOO_LARGE/)
      expect(await run.retry()).toBe(0)
      await run.complete('account.statement', 'short')
      expect(await run.result()).toBe('short')
    })
  })

  it('passes its rejection to w.catch', () => {
    const explain = task(
      'explain',
      (_, balance?: number, error?: StepError) => balance ?? `${error?.step} ${error?.code}`,
    )
    const flow = graph('flow', { shards: 1, onFailure: 'fail' }, (w, amount: number) => {
      const paid = w.call(Account, 'a').add(amount)
      return w.run(explain, w.optional(paid), w.optional(w.catch(paid)))
    })
    return scenario({ modules: [flow, explain, Account] }, async ({ app }) => {
      expect([await app.invoke(flow, -1), await app.invoke(flow, 1)]).toEqual(['account.add NO_FUNDS', 1])
    })
  })
})
