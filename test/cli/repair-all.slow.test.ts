/** Every repair that works for one run works with --all. */
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { createApp, graph, NonRetryableError, type RunningApp, task, workflow } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { startConsole } from '../../src/platform/console/console.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { WAIT } from '../support/wait.js'
import { CliHarness } from './harness.js'

const attempted = new Set<string>()
function failOnce(id: string): string {
  if (attempted.has(id)) return 'charged'
  attempted.add(id)
  throw new NonRetryableError('declined')
}

const options = { shards: 2 }
const charge = task('charge', (_, id: string) => failOnce(id))
const price = task('price', (_, id: string) => id)
const order = workflow('order', options, async (ctx, id: string) => ctx.step('charge', () => failOnce(id)))
const strict = workflow('strict', { ...options, onFailure: 'fail' }, async (ctx, id: string) => ctx.run(charge, id))
const invoice = graph('invoice', options, (w, id: string) => w.run(charge, w.run(price, id)))
/** It has had an effect by the time that it fails, so repeating it needs --force. */
const partial = workflow('partial', { ...options, onFailure: 'fail' }, async (ctx, id: string) => {
  await ctx.step('reserve', () => {})
  await ctx.run(charge, id)
})
const parent = workflow('parent', options, async (ctx, id: string) => ctx.child(partial, id))
const planWith = (step: string) =>
  workflow('plan', options, async (ctx) => {
    if (step === 'bill') ctx.patched('tax', ctx.runId)
    await ctx.sleep('trial', 1)
    if (ctx.runId.startsWith('paid')) await ctx.step(step, () => step)
    await ctx.waitForSignal('end')
  })

let cluster: LocalCluster
let app: RunningApp
let cli: CliHarness
const host = (step: string) =>
  createApp(cluster.db, {
    name: 'shop',
    modules: [order, strict, partial, invoice, parent, charge, price, planWith(step)],
    watchdogTimeout: 0,
    logger: toLeveledLogger(silentLogger),
  })
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  app = await host('charge')
  cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const holdfast = (line: string) => cli.run(['workflow', ...line.split(' '), '--timeout', '2m'])
let batches = 0

/** Starts two runs, and waits until both have the status. Returns the filters that select them, and their statuses. */
async function startTwo(name: string, status: string) {
  const batch = String(++batches)
  const ids = [`${batch}a`, `${batch}b`]
  const runs = await Promise.all(ids.map((id) => app.start(name, id, { id, labels: { batch } })))
  const statusOf = (run: (typeof runs)[number]) =>
    run.describe().then(
      ({ status }) => status,
      ({ code }) => code,
    )
  const statuses = () => Promise.all(runs.map(statusOf))
  await expect.poll(statuses).toEqual([status, status])
  return { ids, statuses, filters: `--all --status ${status} --label batch=${batch}` }
}

describe('with --all', () => {
  it.each([
    ['retry order', 'stuck', 'completed'],
    ['retry order charge', 'stuck', 'completed'],
    ['retry invoice', 'stuck', 'completed'],
    ['retry parent partial --force', 'stuck', 'completed'],
    ['retry strict', 'failed', 'completed'],
    ['restart order', 'stuck', 'completed'],
    ['restart order charge', 'stuck', 'completed'],
    ['restart parent partial --force', 'stuck', 'completed'],
    ['restart strict --force', 'failed', 'completed'],
    ['complete order charge "paid"', 'stuck', 'completed'],
    ['complete invoice charge "paid"', 'stuck', 'completed'],
    ['override invoice price "known"', 'stuck', 'completed'],
    ['cancel order', 'stuck', 'cancelled'],
    ['terminate invoice', 'stuck', 'terminated'],
    ['delete strict', 'failed', 'NOT_FOUND'],
  ])('%s turns all runs from %s to %s', async (command, before, after) => {
    attempted.add('known')
    const { filters, statuses } = await startTwo(command.split(' ')[1]!, before)
    expect(await holdfast(`${command} ${filters}`)).toMatchObject({ exit: 0, out: expect.stringMatching(/^2 \w+\n$/) })
    await expect.poll(statuses).toEqual([after, after])
  })

  it('runs that refuse a repair are reported, with the reason', async () => {
    const { filters } = await startTwo('parent', 'stuck')
    const { err } = await holdfast(`restart parent partial ${filters}`)
    expect(err).toMatch(/0 runs of parent were restarted, but 2 may remain.*would repeat partial.*--force/s)
  })
})

describe('after a host has started with changed code', () => {
  beforeAll(async () => {
    const runs = await Promise.all(['paid-1', 'paid-2', 'free'].map((id) => app.start('plan', undefined, { id })))
    for (const run of runs) await vi.waitUntil(async () => (await run.describe()).steps.at(-1)!.name === 'end', WAIT)
    await app.close()
    app = await host('bill')
    await vi.waitUntil(async () => (await app.listRuns({ workflow: 'plan' }).counts()).unchecked === 0, WAIT)
  })

  it('count shows the runs that have diverged, and those on an old patch', async () => {
    const { out } = await holdfast('count plan')
    expect(out).toMatch(/DIVERGED.*OLD PATCH\nshop +plan +2 +0 +0 +1\n/)
    expect(out).toMatch(/NEXT STEP\nshop +plan +tax +1 +keep ctx.patched/)
  })

  it('list --diverged shows each with its difference', async () => {
    const lines = (await holdfast('list plan --diverged')).out.trim().split('\n')
    expect(lines).toEqual(Array(2).fill(expect.stringMatching(/stuck +plan\/paid-\d +function: .*has diverged/)))
  })

  it('the console shows them too', async () => {
    const webConsole = await startConsole(
      { db: cluster.db, open: (name) => createApp(cluster.db, { name }) },
      '127.0.0.1:0',
    )
    onTestFinished(() => webConsole.close())
    const page = await (await fetch(`${webConsole.url}/workflows/shop/plan?diverged=yes`)).text()
    expect(page).toMatch(/Diverged runs: 2.*paid-1.*From before the patch tax/s)
    expect(page).not.toContain('id=free')
  })

  it('restart --all --diverged does not charge them again', async () => {
    const { err } = await holdfast('restart plan charge --all --diverged')
    expect(err).toMatch(/0 runs of plan were restarted.*would repeat charge.*--force/s)
  })

  it('with --force, that takes them to the new code', async () => {
    expect((await holdfast('restart plan charge --all --diverged --force')).out).toBe('2 restarted\n')
    await expect.poll(() => app.listRuns({ workflow: 'plan' }).counts()).toMatchObject({ running: 3, diverged: 0 })
  })
})

describe('after a rollback to code without a patch that a run has taken', () => {
  beforeAll(async () => {
    const run = await app.start('plan', undefined, { id: 'taxed', labels: { batch: 'taxed' } })
    await vi.waitUntil(async () => (await run.describe()).steps.at(-1)!.name === 'end', WAIT)
    await app.close()
    app = await host('charge')
    await vi.waitUntil(async () => (await app.getRun('plan', 'taxed').describe()).status === 'stuck', WAIT)
  })

  it('describe prints the whole advice', async () => {
    const { out } = await holdfast('describe plan/taxed')
    expect(out).toContain("call ctx.deprecatePatch('tax') at the top of the function\n")
  })

  it('retry --all says why it has nothing to retry', async () => {
    const { out, err } = await holdfast('retry plan --all --status stuck --label batch=taxed')
    expect([out, err]).toEqual(['0 retried\n', expect.stringContaining('waits for code that can replay it')])
  })
})
