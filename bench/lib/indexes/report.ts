import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import type { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import type { Scope } from '../../../jepsen-like-tests/runner/command.js'
import { createApp } from '../../../src/app/index.js'
import { keys } from '../../../src/app/model/entity/rows.js'
import { readAppRegistry } from '../../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../../src/client/index.js'
import { Auction, withoutIndex } from '../apps/auctions.js'
import { startHost } from '../host-process.js'
import { forEachConcurrently } from '../load.js'
import { MemorySampler } from '../process-stats.js'
import { printTable } from '../report.js'
import { type Counts, countRows, PAGE } from './counts.js'
import { measureKill } from './kill.js'
import { measureRates } from './rates.js'

export const FEW_ENTITIES = 1_000

interface Environment {
  readonly cluster: ProcessCluster
  readonly db: Holdfast
  readonly scope: Scope
}

/** Measures an index over entities. Returns the guarantees about its costs that do not hold. */
export async function reportIndexes(environment: Environment, size: { entities: number; seconds: number }) {
  const { db, scope } = environment
  const few = await buildAndCount(environment, 'few', FEW_ENTITIES)
  const many = await buildAndCount(environment, 'many', size.entities)
  const row = (what: string, figure: (each: typeof few) => number) => [what, figure(few), figure(many)]
  printTable(
    ['index', `${FEW_ENTITIES} entities`, `${size.entities} entities`],
    [
      row('rows written by a command without an index', ({ written }) => written.plain),
      row('... that changes no indexed field (gate: no more)', ({ written }) => written.unindexedField),
      row('... that moves an entry', ({ written }) => written.move),
      row(`entries read by a page of ${PAGE.limit} (gate: equal)`, ({ page }) => page.rows),
      row('entities loaded by it (gate: 0)', ({ page }) => page.entities),
      row('build on an idle host, s', ({ build }) => Math.round(build.seconds)),
      row('... most entities in memory, sampled each second', ({ build }) => build.activations),
      row('... peak memory, MB', ({ build }) => Math.round(build.bytes / 1e6)),
    ],
  )
  await withHost(environment, 'many', ({ app }) => measureRates(app, size))
  await withHost(environment, 'few', () => measureKill(db, scope, 'few'))
  return [...violationsOf(few, many)]
}

function* violationsOf(few: Counts, many: Counts): Generator<string> {
  for (const { page, written } of [few, many]) {
    if (page.rows < PAGE.limit || written.move <= written.plain) yield 'the rows of the index were not counted'
    if (written.unindexedField > written.plain) yield 'a command that changes no indexed field writes more rows'
    if (page.entities > 0) yield `a page has loaded ${page.entities} entities`
  }
  if (many.page.rows !== few.page.rows) yield 'the rows that a page reads depend on the number of entities'
}

/** Creates auctions without an index, and then deploys one. Its entries are in another range than the shards. */
async function buildAndCount(environment: Environment, name: string, entities: number) {
  const { cluster, db } = environment
  const Earlier = withoutIndex(Auction.type)
  await db.cluster.split(keys.shardRecord({ app: name, type: Auction.type, number: 0 }))
  const earlier = await createApp(db, { name, entities: [Earlier], timeout: 60_000, memory: { maxEntities: 5_000 } })
  await forEachConcurrently(entities, (n) => earlier.entity(Earlier, String(n)).visit(), 2_048).finally(() =>
    earlier.close(),
  )
  const build = await withHost(environment, name, async ({ app, pid }) => {
    const ending = app.index(Auction, 'ending')
    const memory = new MemorySampler(() => [pid])
    environment.scope.defer('the memory sampler', () => memory.stop())
    const startMs = performance.now()
    let activations = 0
    while ((await ending.status()).state === 'building') {
      const { hosts } = await readAppRegistry(db, name)
      activations = Math.max(activations, ...Array.from(hosts.values(), (host) => host.activations))
      await sleep(500)
    }
    const seconds = (performance.now() - startMs) / 1_000
    const entries = await ending.count()
    if (entries !== entities) throw new Error(`the index has ${entries} entries; expected ${entities}`)
    return { seconds, activations, bytes: memory.takePeak() }
  })
  return { build, ...(await countRows(cluster, name)) }
}

async function withHost<T>(
  { db, scope }: Environment,
  name: string,
  action: (started: Awaited<ReturnType<typeof startHost>>) => Promise<T>,
): Promise<T> {
  const started = await startHost(db, scope, { name, module: 'auctions' })
  const result = await action(started)
  await started.app.close()
  started.child.kill('SIGTERM')
  await once(started.child, 'exit')
  return result
}
