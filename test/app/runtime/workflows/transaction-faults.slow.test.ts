import { describe, expect, it } from 'vitest'
import {
  limit,
  type Run,
  type StepOutcome,
  type TransactionStepOptions,
  task,
  workflow,
} from '../../../../src/app/index.js'
import type { SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf } from '../entities/fixtures.js'
import { ownerOf, PRODUCTION, type Scenario, withHost, workerOf } from './fixtures.js'
import { intentRows, reverse, transfer, transferred } from './transaction-fixtures.js'

interface Interruption extends Scenario {
  readonly run: Run<unknown, never>
  readonly owner: SimulatedHost
  readonly worker: SimulatedHost
  /** What the compensation was told. */
  readonly outcomes: StepOutcome[]
  addWorker(): Promise<unknown>
}

/** The two keys of a transfer and the intent row are in three ranges. */
async function splitRanges({ db }: Scenario['cluster']): Promise<void> {
  for (const key of ['a', 'm', 'zz']) await db.cluster.split(key)
}

/** Calls `interrupt` once the worker of a transaction step has suffered a fault. */
async function interruptAt(
  moment: 'before the commit' | 'after the commit',
  interrupt: (interruption: Interruption) => Promise<void>,
  fault: 'crash' | 'pause',
  options: TransactionStepOptions,
): Promise<void> {
  const outcomes: StepOutcome[] = []
  const note = task('note', (_, outcome: StepOutcome) => void outcomes.push(outcome))
  let onBodyEnd = () => {}
  const job = workflow('job', { shards: 1, cleanupTimeout: '20s' }, (ctx) =>
    ctx
      .transaction('pay', { timeout: '10m', maxAttempts: 1, ...options }, (tx) =>
        transfer(tx).finally(() => onBodyEnd()),
      )
      .compensate((undo) => undo.child(reverse, undefined))
      .compensate((undo) => undo.run(note)),
  )
  const body = async (scenario: Scenario) => {
    const { app, cluster, hosts, addHost } = scenario
    await splitRanges(cluster)
    const addWorker = () => addHost([workerOf(job)])
    const worker = await addWorker()
    const isInterrupted = new Promise<void>((resolve) => {
      onBodyEnd = () => {
        onBodyEnd = () => {}
        if (moment === 'before the commit') worker[fault]()
        resolve()
      }
    })
    const run = await app.start(job)
    await isInterrupted
    if (moment === 'after the commit') await loseCommitReply(cluster, worker, fault)
    await interrupt({ ...scenario, run, owner: hosts[0]!, worker, outcomes, addWorker })
    expect(await intentRows(cluster)).toEqual([])
  }
  return withHost([ownerOf(job), note, reverse], body, PRODUCTION)
}

/** Lets the worker run in short bursts, and stops it once its transaction has committed. */
async function loseCommitReply(cluster: Scenario['cluster'], worker: SimulatedHost, fault: 'crash' | 'pause') {
  const reader = cluster.client()
  worker.pause()
  let hasCommitted = false
  const watching = (async () => {
    while ((await reader.get('z/to')) === undefined) await cluster.clock.sleep(1)
    hasCommitted = true
  })()
  while (!hasCommitted) {
    worker.resume()
    worker.pause()
    await cluster.clock.sleep(100)
  }
  await watching
  worker[fault]()
}

describe.each([
  ['crash', 'before the commit', { status: 'failed' }],
  ['crash', 'after the commit', { status: 'completed', value: 1 }],
  ['pause', 'before the commit', { status: 'failed' }],
  ['pause', 'after the commit', { status: 'completed', value: 1 }],
] as const)('a transaction across ranges whose worker suffers a %s %s', (fault, moment, outcome) => {
  const check = (interrupt: (interruption: Interruption) => Promise<void>, options: TransactionStepOptions = {}) =>
    interruptAt(moment, interrupt, fault, options)
  const countAfterResume = async ({ cluster, worker }: Interruption) => {
    if (fault === 'pause') worker.resume()
    await cluster.clock.sleep('20s')
    return transferred(cluster)
  }

  it.each([
    ['without', {}],
    ['with', { limit: limit('payments', { concurrency: 1 }) }],
  ])('is written once by a new worker, %s a limit', (_, options) =>
    check(async (interruption) => {
      await interruption.addWorker()
      expect(await interruption.run.result({ timeout: '2m' })).toBe(1)
      expect(await countAfterResume(interruption)).toBe(1)
    }, options),
  )

  it.each([false, true])('is undone exactly if it has committed, without a worker (owner crashes: %s)', (crashes) =>
    check(async (interruption) => {
      const { run, owner, outcomes } = interruption
      await run.cancel()
      if (crashes) await owner.restart()
      expect(await errorOf(run.result({ timeout: '2m' }))).toMatch(/^CANCELLED/)
      expect(await countAfterResume(interruption)).toBe(0)
      expect(outcomes).toEqual([outcome])
      expect((await run.describe()).status).toBe('cancelled')
    }),
  )
})
