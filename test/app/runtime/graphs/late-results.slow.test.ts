import { describe, expect, it } from 'vitest'
import {
  type App,
  fn,
  type GraphBuilder,
  type GraphOptions,
  graph,
  NonRetryableError,
  type StepOutcome,
  type TaskContext,
  type TaskOptions,
  task,
} from '../../../../src/app/index.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, scenario } from '../entities/fixtures.js'
import { Account, balanceOf } from './fixtures.js'

const shards = 1
const forever = () => new Promise<never>(() => {})

interface Bank {
  readonly app: App
  readonly cluster: SimulatedCluster
  readonly owner: SimulatedHost
  /** The charges and refunds, in the order in which they took effect. */
  readonly ledger: string[]
  readonly refundKeys: string[]
  addWorker(): Promise<SimulatedHost>
}

interface Script {
  readonly charge?: TaskOptions
  readonly refund?: TaskOptions
  readonly flow?: GraphOptions
  /** What the charge does before it takes effect. By default, it takes six seconds. */
  readonly before?: (ctx: TaskContext, sleep: (ms: number) => Promise<void>) => Promise<unknown>
  readonly after?: () => void
  readonly refundMs?: number
  /** Adds a step beside the charge. */
  readonly sibling?: (w: GraphBuilder) => void
}

const decline = task('decline', () => Promise.reject(new NonRetryableError('declined')))

/** Hosts `checkout`, which charges and can refund, and `order`, which has it as a child. */
function withBank(script: Script, body: (bank: Bank) => Promise<void>) {
  const { before = (_, sleep) => sleep(6_000), after, refundMs = 0, sibling } = script
  const ledger: string[] = []
  const refundKeys: string[] = []
  let sleep: (ms: number) => Promise<void>
  const charge = task('charge', { maxAttempts: 1, ...script.charge }, async (ctx) => {
    await before(ctx, sleep)
    ledger.push('charge')
    after?.()
    return 'receipt'
  })
  const refund = task('refund', script.refund ?? {}, async (ctx, { status }: StepOutcome<string>) => {
    await sleep(refundMs)
    ledger.push(`refund ${status}`)
    refundKeys.push(ctx.idempotencyKey)
  })
  const checkout = graph('checkout', { shards, onFailure: 'fail', ...script.flow }, (w) => {
    const paid = w.run(charge)
    w.compensate(paid).run(refund)
    sibling?.(w)
    return paid
  })
  const order = graph('order', { shards, onFailure: 'fail' }, (w) => {
    const reserved = w.call(Account, 'stock').add(1)
    w.compensate(reserved).call(Account, 'stock').add(-1)
    return w.after(reserved).child(checkout, undefined)
  })
  // In these workflows, the refund is up to a run above the one that charges.
  const pay = graph('pay', { shards }, (w) => w.run(charge))
  const nested = graph('nested', { shards }, (w) => w.child(pay, undefined))
  const item = graph('item', { shards }, (w, id: string) => void (id === 'late' && w.run(charge)))
  const undo = graph('undo', { shards }, (w, id: string) => w.call(Account, id).add(1))
  const parents = [
    graph('of-child', { shards }, (w) => w.compensate(w.child(pay, undefined)).run(refund)),
    graph('of-grandchild', { shards }, (w) => w.compensate(w.child(nested, undefined)).run(refund)),
    graph('of-map', { shards }, (w) => w.compensate(w.map(item, ['early', 'late']), { onUnknown: 'run' }).each(undo)),
  ]
  const modules = [checkout, order, refund, decline, Account, pay, nested, item, undo, ...parents]
  return scenario({ modules }, ({ app, cluster, hosts }) => {
    sleep = (ms) => cluster.clock.sleep(ms)
    const addWorker = async () => {
      const worker = await cluster.host({ name: 'test', tasks: [charge], taskLivenessTimeout: '3s' })
      await sleep(1_000)
      return worker
    }
    return body({ app, cluster, owner: hosts[0]!, ledger, refundKeys, addWorker })
  })
}

describe('a handler that is still running', () => {
  const timeout = { timeout: '5s' } as const
  const reset = () => {
    throw new Error('connection reset')
  }
  const failLater = (w: GraphBuilder) => void w.after(w.sleep('1s')).run(decline)

  it.each<[string, Script, string, string]>([
    ['its timeout', { charge: timeout }, 'no error', 'charge'],
    ['its timeout, with attempts left', { charge: { ...timeout, maxAttempts: 5 } }, 'no error', 'charge'],
    ['its heartbeat timeout', { charge: { heartbeatTimeout: '5s', maxAttempts: 5 } }, 'no error', 'charge'],
    ['its timeout, and then throws', { charge: timeout, after: reset }, 'FAILED', 'charge,refund unknown'],
    ['the timeout of its run', { charge: timeout, flow: { runTimeout: '2s' } }, 'FAILED', 'charge,refund completed'],
    ['the failure of a sibling', { charge: timeout, sibling: failLater }, 'FAILED', 'charge,refund completed'],
    [
      'its timeout as a compensation',
      { sibling: failLater, refund: { timeout: '1s' }, refundMs: 4_000 },
      'FAILED',
      'charge,refund completed',
    ],
  ])('is waited for after %s', (_, script, error, effects) =>
    withBank(script, async ({ app, cluster, ledger, addWorker }) => {
      await addWorker()
      expect(await errorOf(app.invoke('checkout', undefined, { timeout: '1m' }))).toContain(error)
      await cluster.clock.sleep(10_000)
      expect(ledger.join()).toBe(effects)
    }),
  )

  it('is waited for after a cancel that follows its timeout', () =>
    withBank({ charge: { timeout: '2s' } }, async ({ app, cluster, ledger, addWorker }) => {
      await addWorker()
      const run = await app.start('checkout')
      await cluster.clock.sleep(3_000)
      await run.cancel()
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(ledger).toEqual(['charge', 'refund completed'])
    }))

  it('delays the compensations of its parent, after the child has timed out', () =>
    withBank({ charge: { timeout: '2s' }, flow: { runTimeout: '1s' } }, async ({ app, cluster, addWorker }) => {
      await addWorker()
      const run = await app.start('order')
      await cluster.clock.sleep(5_000)
      expect(await balanceOf(app, 'stock')).toBe(1)
      expect(await errorOf(run.result())).toMatch(/^FAILED/)
      expect(await balanceOf(app, 'stock')).toBe(0)
    }))

  it('gives a function its result, and logs the overrun', () =>
    scenario({}, async ({ app, cluster }) => {
      const slow = fn('slow', { shards, timeout: '1s' }, () => cluster.clock.sleep(2_000).then(() => 'paid'))
      const host = await cluster.host({ name: 'test', workflows: [slow] })
      expect(await app.invoke(slow)).toBe('paid')
      expect(host.logs.join()).toMatch(/returned after (1999|2000) ms, when it had timed out/)
    }))
})

describe('a handler that reads its signal', () => {
  const aborted = ({ signal }: TaskContext) => new Promise((resolve) => signal.addEventListener('abort', resolve))

  it('is retried if it throws at its timeout', () => {
    const before = async (ctx: TaskContext) => ctx.attempt > 1 || aborted(ctx).then(() => ctx.signal.throwIfAborted())
    return withBank({ charge: { timeout: '1s', maxAttempts: 2 }, before }, async ({ app, addWorker }) => {
      await addWorker()
      const run = await app.start('checkout')
      expect(await run.result()).toBe('receipt')
      expect((await run.history())[1]).toMatchObject({ type: 'failed', error: 'the task timed out after 1000 ms' })
    })
  })

  it.each([
    ['its timeout', { timeout: '1s' }],
    ['its heartbeat timeout', { heartbeatTimeout: '1s' }],
  ] as const)('has timed out if it returns after %s', (_, limit) =>
    withBank({ charge: { ...limit, maxAttempts: 1 }, before: aborted }, async ({ app, ledger, addWorker }) => {
      await addWorker()
      await expect(app.invoke('checkout')).rejects.toThrow(/timed out after 1000 ms|did not call ctx.progress/)
      expect(ledger).toEqual(['charge', 'refund unknown'])
    }),
  )
})

describe('a handler that never ends', () => {
  const hangsOnce = (): Script => {
    let calls = 0
    return {
      charge: { timeout: '1s', maxAttempts: 5, concurrencyPerHost: 1 },
      before: async () => calls++ > 0 || forever(),
    }
  }

  it('makes its run stuck, even under a new owner, and a bulk retry leaves it alone', () =>
    withBank(hangsOnce(), async ({ app, cluster, owner, ledger, addWorker }) => {
      await addWorker()
      const run = await app.start('checkout')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge.* is overdue.*still running on h-/)
      await owner.restart()
      expect(await run.retry()).toBe(0)
      await cluster.clock.sleep(20_000)
      expect(await run.describe()).toMatchObject({ status: 'stuck', steps: [{ isOverdue: true }, {}] })
      expect(ledger).toEqual([])
    }))

  it.each(['retry', 'complete', 'restart'] as const)('is given up by %s', (repair) =>
    withBank(hangsOnce(), async ({ app, cluster, addWorker }) => {
      const worker = await addWorker()
      const run = await app.start('checkout')
      await errorOf(run.result())
      const repairs = {
        retry: () => run.retry('charge'),
        complete: () => run.complete('charge', 'receipt'),
        restart: () => worker.restart(),
      }
      await repairs[repair]()
      await cluster.clock.sleep(3_000)
      expect(await run.result({ timeout: '2m' })).toBe('receipt')
    }),
  )

  it('is given up by a retry in a cancelled run, which then compensates', () =>
    withBank(hangsOnce(), async ({ app, ledger, addWorker }) => {
      await addWorker()
      const run = await app.start('checkout')
      await errorOf(run.result())
      await run.cancel()
      await run.retry('charge')
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(ledger).toEqual(['refund unknown'])
    }))

  it('is retried at its timeout if it is isolated, because it is killed', () => {
    const script = hangsOnce()
    return withBank({ ...script, charge: { ...script.charge, isolated: true } }, async ({ app, addWorker }) => {
      await addWorker()
      expect(await app.invoke('checkout')).toBe('receipt')
    })
  })

  it('frees its slot for other runs', () =>
    withBank(hangsOnce(), async ({ app, addWorker }) => {
      await addWorker()
      await app.start('checkout')
      expect(await app.invoke('checkout', undefined, { timeout: '2m' })).toBe('receipt')
    }))
})

describe('a success on a host that was presumed dead', () => {
  /** Starts a run, and pauses its worker in the middle of the charge. */
  async function startAndPause({ app, cluster, addWorker }: Bank, name = 'checkout') {
    const worker = await addWorker()
    const run = await app.start(name)
    await cluster.clock.sleep(1_000)
    worker.pause()
    const resume = async () => {
      worker.resume()
      await cluster.clock.sleep(8_000)
    }
    return { run, resume }
  }

  it.each([
    ['retry', 2],
    ['complete', 1],
  ] as const)('reopens a run that has already compensated, until a %s', (decision, refunds) =>
    withBank({}, async (bank) => {
      const { run, resume } = await startAndPause(bank)
      await run.cancel()
      expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED/)
      await resume()
      expect(await errorOf(run.result())).toMatch(/^STUCK.*charge succeeded after it had been given up/)
      await run[decision]('refund')
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(new Set(bank.refundKeys).size).toBe(refunds)
    }),
  )

  it('reopens a child whose parent has ended', () =>
    withBank({}, async (bank) => {
      const { run, resume } = await startAndPause(bank, 'order')
      await run.cancel()
      expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED/)
      await resume()
      expect(await bank.app.listRuns({ workflow: 'checkout' }).counts()).toMatchObject({ stuck: 1 })
      expect((await run.describe()).steps.at(-1)).toMatchObject({ name: 'checkout', hasLateResult: true })
    }))

  /** Cancels a run during its charge, which then succeeds after the run has ended. */
  async function succeedAfterCancel(bank: Bank, name: string) {
    const { run, resume } = await startAndPause(bank, name)
    await run.cancel()
    expect(await errorOf(run.result({ timeout: '1m' }))).toMatch(/^CANCELLED/)
    await resume()
    return run
  }

  it.each(['child', 'grandchild'])('in a %s reopens the compensation of the top-level run', (kind) =>
    withBank({}, async (bank) => {
      const run = await succeedAfterCancel(bank, `of-${kind}`)
      expect(await errorOf(run.result())).toMatch(/^STUCK.*succeeded after it had been given up/)
      expect(bank.owner.logs.join()).toContain(`a task of of-${kind}/${run.id} succeeded, but`)
      await run.retry('refund')
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect(bank.ledger).toEqual(['refund unknown', 'charge', 'refund unknown'])
    }),
  )

  it('in a map reopens the compensation of only its own item', () =>
    withBank({}, async (bank) => {
      const run = await succeedAfterCancel(bank, 'of-map')
      expect(await errorOf(run.result())).toMatch(/^STUCK.*item indexes: 1\)/)
      await run.retry('undo')
      expect(await errorOf(run.result())).toMatch(/^CANCELLED/)
      expect([await balanceOf(bank.app, 'early'), await balanceOf(bank.app, 'late')]).toEqual([1, 2])
    }))

  it('is flagged and logged if another host has repeated the task', () =>
    withBank({}, async (bank) => {
      const { run, resume } = await startAndPause(bank)
      await bank.addWorker()
      expect(await run.result({ timeout: '1m' })).toBe('receipt')
      await resume()
      expect(await run.describe()).toMatchObject({ status: 'completed', steps: [{ hasLateResult: true }, {}] })
      expect(bank.owner.logs.join()).toMatch(/warn: a task of checkout\/.* succeeded, but the result/)
    }))
})
