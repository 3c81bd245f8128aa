import { setTimeout as sleep } from 'node:timers/promises'
import { waitUntil } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { shardNumber } from '../../../src/app/model/entity/rows.js'
import { readShardRecords } from '../../../src/app/runtime/storage/inspect/lists.js'
import type { Holdfast } from '../../../src/client/index.js'
import { Auction, SHARDS, TENANTS } from '../apps/auctions.js'
import { startHost } from '../host-process.js'
import { median, printTable } from '../report.js'
import { PAGE } from './counts.js'

const READERS = 4
const THINK_MS = 50
/** Shards move to a new host one by one, which takes up to five seconds. */
const HANDOVER_MS = 5_000
const CALM_MS = 1_500
const KILL_MS = 6_000

/**
 * Adds a second host, and kills it while it holds locks in a list that all shards write and several readers read. Prints
 * how long each kind of caller had to wait.
 */
export async function measureKill(db: Holdfast, scope: Scope, name: string): Promise<void> {
  const { app, child, host } = await startHost(db, scope, { name, module: 'auctions' })
  const writers = Array.from({ length: SHARDS }, (_, shard) => app.entity(Auction, listedIdIn(shard)))
  const calls = [
    ...writers.map((auction) => () => auction.bid()),
    ...Array.from({ length: READERS }, () => () => app.index(Auction, 'ending').scanPage({ ...PAGE, limit: 100 })),
  ]
  const run = (forMs: number) => Promise.all(calls.map((call) => slowestCallMs(call, forMs)))
  await run(HANDOVER_MS)
  const calm = await run(CALM_MS)
  const records = await readShardRecords(db, { app: name, type: Auction.type, shards: SHARDS })
  const kinds = calls.map((_, at) => {
    if (at >= SHARDS) return 'readers'
    return `writers on the ${records[at]!.claimId.startsWith(`${host}.`) ? 'killed' : 'other'} host`
  })
  child.send('die between the phases')
  const disturbed = await run(KILL_MS)
  await waitUntil('the death of the host', 1_000, async () => child.signalCode)
  const rows = [...new Set(kinds)].sort().map((kind) => {
    const [before, after] = [calm, disturbed].map((times) => times.filter((_, at) => kinds[at] === kind))
    return [`${after!.length} ${kind}`, Math.max(...before!), median(after!), Math.max(...after!)]
  })
  printTable(['slowest call, ms', 'calm', 'host killed between the phases: median caller', 'worst caller'], rows)
}

/** Returns an auction of this shard that belongs to the tenant of `PAGE`. */
function listedIdIn(shard: number): string {
  for (let n = 3; ; n += TENANTS) if (shardNumber(String(n), SHARDS) === shard) return String(n)
}

async function slowestCallMs(call: () => Promise<unknown>, forMs: number): Promise<number> {
  const untilMs = performance.now() + forMs
  let slowestMs = 0
  while (performance.now() < untilMs) {
    const startMs = performance.now()
    await call()
    slowestMs = Math.max(slowestMs, performance.now() - startMs)
    await sleep(2 * THINK_MS * Math.random())
  }
  return Math.round(slowestMs)
}
