import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, it, onTestFinished } from 'vitest'
import { Customer } from '../../../docs/snippets/postgres/customer.js'
import { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { type App, createApp } from '../../../src/app/index.js'
import { definitionOf } from '../../../src/app/model/entity/definition.js'
import { type EntityKey, keys, shardNumber } from '../../../src/app/model/entity/rows.js'
import type { BatchOperation, Holdfast } from '../../../src/client/index.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { CliProcess } from '../cli-process.js'
import { queryFolder } from './duckdb.js'

const ENTITIES = 1_000_000
const ENTITIES_PER_BATCH = 400
const WRITERS = 4
const HEAP_MIB = 64
const { shards } = definitionOf(Customer)

const idOf = (number: number) => `customer-${String(number).padStart(7, '0')}`
const keyOf = (id: string): EntityKey => ({
  shard: { app: 'crm', type: 'customer', number: shardNumber(id, shards) },
  id,
})
const startHost = (db: Holdfast) => createApp(db, { name: 'crm', modules: [Customer], timeout: '2m' })

/** Lets a host create one customer, and copies that log, which is much cheaper than a call for each. */
async function fill(db: Holdfast): Promise<void> {
  const app = await startHost(db)
  await app.entity(Customer, idOf(0)).rename('Zoë Müller-Lüdenscheidt')
  await app.close()
  const original = keyOf(idOf(0))
  const [commit, snapshot] = await db.getMany([keys.commit(original, 1), keys.snapshot(original, 1)], { raw: true })
  const fillShard = async (shard: number) => {
    const batch: BatchOperation[] = []
    for (let number = 1; number < ENTITIES; number++) {
      const key = keyOf(idOf(number))
      if (key.shard.number !== shard) continue
      batch.push({ put: keys.commit(key, 1), value: commit, codec: 'msgpack', raw: true })
      batch.push({ put: keys.snapshot(key, 1), value: snapshot, codec: 'msgpack', raw: true })
      if (batch.length === 2 * ENTITIES_PER_BATCH) await db.batch(batch.splice(0))
    }
    if (batch.length > 0) await db.batch(batch)
  }
  for (let number = 1; number < shards; number++)
    await db.cluster.split(keys.shardRecord({ ...original.shard, number }))
  await Promise.all(Array.from({ length: shards }, (_, shard) => fillShard(shard)))
}

/** Each writer makes numbered payments, one after another, all over the ranges. A moment has a prefix of each series. */
function startLoad(app: App) {
  const acknowledged = Array<number>(WRITERS).fill(0)
  let isStopped = false
  const writers = acknowledged.map(async (_, writer) => {
    for (let serial = 1; !isStopped; serial++) {
      const cents = serial * WRITERS + writer
      await app.entity(Customer, idOf((cents * 7_919) % ENTITIES)).pay(cents)
      acknowledged[writer] = serial
      await sleep(20)
    }
  })
  const stop = async () => {
    isStopped = true
    await Promise.all(writers)
  }
  return { acknowledged, stop }
}

it(`exports ${ENTITIES} entities under load as of one moment, with a heap of ${HEAP_MIB} MiB`, {
  timeout: 1_800_000,
}, async () => {
  const home = new ProjectFolder()
  onTestFinished(() => home.remove())
  const cluster = await ProcessCluster.start({ nodes: 1, onCreated: (made) => onTestFinished(() => made.stop()) })
  const db = await cluster.connect({ timeout: '2m' })
  onTestFinished(() => db.close())
  await fill(db)
  const app = await startHost(db)
  onTestFinished(() => app.close())
  const load = startLoad(app)
  onTestFinished(load.stop)
  await expect.poll(() => Math.min(...load.acknowledged)).toBeGreaterThan(20)

  const before = [...load.acknowledged]
  const folder = join(home.path, 'export')
  const meter = home.write(
    'meter.cjs',
    "process.on('exit', () => console.log(JSON.stringify(process.resourceUsage())))",
  )
  const env = { NODE_OPTIONS: `--max-old-space-size=${HEAP_MIB} --require ${meter}` }
  const exporter = new CliProcess(['export', '--app', 'crm', '-o', folder, '-e', cluster.endpoints.join()], { env })
  expect(await exporter.ended, exporter.err).toMatchObject({ code: 0 })
  await load.stop()

  const usage: NodeJS.ResourceUsage = JSON.parse(exporter.out)
  const peakMiB = Math.round(usage.maxRSS / 1024)
  const cpuSeconds = Math.round((usage.userCPUTime + usage.systemCPUTime) / 1e6)
  const calls = load.acknowledged.reduce((sum, serial, writer) => sum + serial - before[writer]!, 0)
  console.log(`${exporter.err}${cpuSeconds} s of CPU, at most ${peakMiB} MiB resident, beside ${calls} calls`)
  expect(peakMiB).toBeLessThan(300)

  const payments = `(
    select id, data::bigint as cents from read_json('events/customer.jsonl', columns = { id: text, name: text, data: json })
    where name = 'paid')`
  const totals = await queryFolder(
    folder,
    `
    select count(*)::int as lines, count(distinct id)::int as ids, count_if(state.cents != coalesce(paid, 0))::int as wrong
    from 'states/customer.jsonl' left join (select id, sum(cents) as paid from ${payments} group by id) using (id)`,
  )
  expect(totals).toEqual([{ lines: ENTITIES, ids: ENTITIES, wrong: 0 }])
  const series = await queryFolder(
    folder,
    `
    select cents % ${WRITERS} as writer, count(*)::int as count, max(cents // ${WRITERS})::int as last
    from ${payments} group by writer order by writer`,
  )
  expect(series).toHaveLength(WRITERS)
  for (const [writer, { count, last }] of series.entries()) {
    expect(count).toBe(last)
    expect(last).toBeGreaterThanOrEqual(before[writer]!)
    expect(last).toBeLessThan(load.acknowledged[writer]!)
  }
  expect(exporter.err).toMatch(/\d+ in states\/customer.jsonl.* so far; \d of 4 shards done/)
})
