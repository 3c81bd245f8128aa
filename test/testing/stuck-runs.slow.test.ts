import { expect, it } from 'vitest'
import { graph, NonRetryableError, task, workflow } from '../../src/app/index.js'
import { toLeveledLogger } from '../../src/common/base/logger.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { type SimulatedCluster, type SimulatedHost, simulate } from '../../src/testing/index.js'

const charge = task('charge', () => Promise.reject(new NonRetryableError('the card is declined')))
const order = workflow('order', { shards: 1 }, (ctx) => ctx.run(charge))
const plan = graph('plan', { shards: 1 }, (w) => w.run(charge))
const buggy = workflow('buggy', { shards: 1 }, () => Promise.reject(new TypeError('x is not a function')))
const patient = workflow('patient', { shards: 1 }, (ctx) => ctx.sleep('long', '1d'))

/** Returns the message with which a simulation fails that waits forever after `prepare`. */
async function timeoutAfter(prepare: (host: SimulatedHost, cluster: SimulatedCluster) => Promise<unknown>) {
  const cluster = simulate({ seed: 1, nodes: 1, logger: toLeveledLogger(silentLogger) })
  const running = cluster.run(async () => {
    await prepare(await cluster.host({ name: 'shop', modules: [order, plan, buggy, patient, charge] }), cluster)
    await new Promise(() => {})
  })
  return running.catch((error: Error) => error.message)
}

it.each([
  ['order', 'the card is declined'],
  ['plan', 'the card is declined'],
  ['buggy', 'x is not a function'],
])('a simulation that times out names the stuck run of %s, and not real timers', async (name, error) => {
  const message = await timeoutAfter((host) => host.start(name, undefined, { id: 'a' }))
  expect(message).toMatch(new RegExp(`60000 ms.*stuck.*\n  ${name}/a of the app shop: .*${error}`))
  expect(message).not.toContain('real timers')
})

it('a simulation that times out finds stuck runs without a host', async () => {
  const message = await timeoutAfter(async (host, cluster) => {
    await host.start(order, undefined, { id: 'a' })
    await cluster.clock.sleep('5s')
    host.crash()
  })
  expect(message).toContain('order/a of the app shop')
})

it('a simulation that times out lists at most ten runs', async () => {
  const message = await timeoutAfter((host) => Promise.all(Array.from({ length: 12 }, () => host.start(order))))
  expect(message?.split('\n').slice(1)).toEqual([...Array(10).fill(expect.stringContaining('order/')), '  and more'])
})

it('a simulation that times out lists no run that is only waiting', async () => {
  expect(await timeoutAfter((host) => host.start(patient))).toMatch(/60000 ms.*cluster\.skip$/)
})

it('a simulation that times out reports the timeout although the store is down', async () => {
  expect(await timeoutAfter(async (_, cluster) => cluster.crash(1))).toContain('has not ended within 60000 ms')
})
