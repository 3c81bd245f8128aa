/** The commands for runs that wait for limits. The SDK's tests have the other changes, and interrupted ones. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest'
import { createApp, fn, limit, NonRetryableError, type RunningApp, workflow } from '../../src/app/index.js'
import { connect } from '../../src/client/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { type LocalCluster, startLocalCluster } from '../../src/testing/index.js'
import { WAIT } from '../support/wait.js'
import { CliHarness } from './harness.js'

const MESSAGES = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9]
const attempted = new Set<number>()
const delivered: number[] = []
const inOrder = limit('in-order', { concurrency: 1, ordered: true })
const deliver = workflow('deliver', { shards: 4, onFailure: 'fail', limit: inOrder }, (ctx, n: number) =>
  ctx.step('send', () => {
    const isFirstAttempt = !attempted.has(n)
    attempted.add(n)
    if (isFirstAttempt) throw new NonRetryableError('the service is down')
    delivered.push(n)
  }),
)

const [a, b] = [limit('a', { concurrency: 1 }), limit('b', { concurrency: 1 })]
const holder = workflow('holder', { shards: 1, limit: b }, (ctx) => ctx.waitForSignal('go'))
const both = fn('both', { shards: 1, limit: [a, b] }, () => {})

let cluster: LocalCluster
let app: RunningApp
let cli: CliHarness
beforeAll(async () => {
  cluster = await startLocalCluster({ nodes: 1 })
  const logger = toLeveledLogger(silentLogger)
  app = await createApp(cluster.db, { name: 'shop', modules: [deliver, holder, both], watchdogTimeout: 0, logger })
  cli = new CliHarness((options) => connect({ ...options, endpoints: cluster.endpoints }))
})
afterAll(async () => {
  await app.close()
  await cluster.stop()
})

const holdfast = async (line: string) => (await cli.run(['workflow', ...line.split(' '), '--timeout', '2m'])).out

it('retry --all keeps the order of an ordered queue, also with --limit', async () => {
  for (const n of MESSAGES) await app.start(deliver, n)
  await vi.waitUntil(async () => (await app.listRuns({ workflow: deliver }).counts()).failed === MESSAGES.length, WAIT)
  expect(await holdfast('retry deliver --all --status failed --limit 4')).toBe('4 retried\n')
  expect(await holdfast('retry deliver --all --status failed')).toBe('6 retried\n')
  await expect.poll(() => delivered, WAIT).toEqual(MESSAGES)
})

it('describe says which limit a job waits for, and which permit it holds meanwhile', async () => {
  const holding = await app.start(holder)
  await vi.waitUntil(async () => (await holding.describe()).steps.some(({ name }) => name === 'go'), WAIT)
  await app.start('both', undefined, { id: 'one' })
  await expect.poll(() => holdfast('describe both/one'), WAIT).toContain('the limit b, and holding a permit of a')
})
