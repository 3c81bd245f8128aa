// Pins what each kind of call costs, as counts that do not depend on the machine. The expected values are the table in
// the performance page, so a rise shows in review.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { entity, workflow } from '../../../src/app/index.js'
import { limits } from '../../../src/common/base/limits.js'
import type { Write } from '../../../src/common/protocol/writes.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimHost } from '../../../src/testing/simulator/hosts/host.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { healthyLink } from '../../../src/testing/simulator/world/network.js'
import { root } from '../../conventions/project.js'

/** Only the network takes time, so the duration of a call shows how many round trips it makes in sequence. */
const ROUND_TRIP_MS = 40
/** Not a whole second: a claim that coincides with its host's heartbeat waits one round trip for it. */
const SETTLE_MS = 1_300

const Cart = entity(
  'measured-cart',
  {
    shards: 1,
    initialState: () => ({ items: [] as string[] }),
    events: { added: (state, item: string) => void state.items.push(item) },
  },
  {
    commands: { add: (ctx, item: string) => ctx.emit('added', item) },
    views: { count: (state) => state.items.length },
  },
)

const Lot = entity(
  'measured-lot',
  {
    shards: 1,
    initialState: () => ({ price: 0 }),
    events: { raised: (state) => void state.price++ },
    indexes: { byPrice: { on: ['price'] } },
  },
  { createdBy: ['raise'], commands: { raise: (ctx) => ctx.emit('raised') } },
)

const order = workflow('measured-order', { shards: 1 }, async (ctx) => {
  for (const name of ['reserve', 'charge', 'ship']) await ctx.step(name, async () => true)
})

type Action = (host: SimHost) => Promise<unknown>

const put: Action = ({ db }) => db.put('measured', 'x'.repeat(100))
const add: Action = (host) => host.entity(Cart, 'ann').add('pen')
const addWithKey: Action = (host) =>
  host.entity(Cart, 'ann').withOptions({ idempotencyKey: host.idempotencyKey() }).add('pen')
const count: Action = (host) => host.entity(Cart, 'ann').query('count')
const raise: Action = (host) => host.entity(Lot, 'vase').raise()
const indexReady: Action = (host) => host.index(Lot, 'byPrice').ready()
const page: Action = (host) => host.index(Lot, 'byPrice').scanPage({ limit: 20 })
const run: Action = async (host) => (await host.start(order, undefined)).result()
const transaction: Action = ({ db }) => db.transaction(async (tx) => tx.put('measured', await tx.get('measured')))

const replaceHost: Action = async (host) => {
  await host.close()
  await host.restart()
}

/** Leaves a snapshot of 50 KB, and 150 commits after it. */
const fillCart: Action = async (host) => {
  await host.entity(Cart, 'ann').add('x'.repeat(50_000))
  await Promise.all(Array.from({ length: 150 }, () => add(host)))
}

const CALLS: [name: string, before: Action[], call: Action][] = [
  ["A shard's first command on a new host", [add, replaceHost], add],
  ['The same, with a state of 50 KB and 150 commits since its snapshot', [fillCart, replaceHost], add],
  ['A put of 100 bytes', [put], put],
  ['A get', [put], ({ db }) => db.get('measured')],
  ['A transaction that reads and writes a key', [put], transaction],
  ['A command', [add], add],
  ['A command that changes an index entry', [indexReady, raise], raise],
  ['A command with an idempotency key', [add], addWithKey],
  ['A command that creates its entity', [add], (host) => host.entity(Cart, 'bob').add('pen')],
  ['A query', [add, count], count],
  ['A page of a list', [indexReady, page, raise], page],
  ["A host's first page of an entity type", [indexReady, raise], page],
  ['A run of three steps, until its result', [run], run],
]

it.each(CALLS)('the performance page has the cost of: %s', async (name, before, call) => {
  const { roundTrips, rows, bytes } = await costOf(call, before)
  const row = `| ${name} | ${roundTrips} | ${rows} | ${bytes} |`
  const lines = readFileSync(join(root, 'docs/reference/performance.md'), 'utf8').split('\n')
  expect(row).toBe(lines.find((line) => line.startsWith(`| ${name} |`)))
})

async function costOf(call: Action, before: readonly Action[]) {
  const quality = { ...healthyLink, delayMs: ROUND_TRIP_MS / 2, jitterMs: 0 }
  const storeLimits = { ...limits, walSegmentBytes: 256 * 1024, walLookaheadBytes: 16 * 1024 }
  const cluster = new SimCluster({ seed: 1, nodes: 1, quality, syncMsMax: 0, limits: storeLimits })
  let written: Write[] = []
  // The filter leaves out what all types share, such as the host's heartbeats.
  const hosts = new SimHosts(cluster, (writes) => written.push(...writes.filter(({ key }) => key.includes('measured'))))
  await cluster.start()
  return cluster.run(async () => {
    const host = await hosts.add('host', { name: 'shop', modules: [Cart, Lot, order] })
    const { clock } = cluster.clientCore().process
    for (const action of before) {
      await action(host)
      await new Promise<void>((resolve) => clock.setTimer(SETTLE_MS, resolve))
    }
    written = []
    const startMs = cluster.nowMs
    await call(host)
    const bytes = written.reduce((sum, write) => sum + sizeOf(write), 0)
    const roundTrips = Math.round((cluster.nowMs - startMs) / ROUND_TRIP_MS)
    return { roundTrips, rows: written.length, bytes: 50 * Math.round(bytes / 50) }
  }, 60_000)
}

function sizeOf(write: Write): number {
  return write.key.length + (write.kind === 'put' ? write.value.length : 0)
}
