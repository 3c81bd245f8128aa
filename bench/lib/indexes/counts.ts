/** Counts the rows that a host reads and writes. The host runs in this process, on a connection of its own. */
import type { ProcessCluster } from '../../../jepsen-like-tests/cluster/processes.js'
import { type App, createApp } from '../../../src/app/index.js'
import type { RowKey } from '../../../src/app/model/entity/rows.js'
import { decodeKey } from '../../../src/client/data/keys.js'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import type { Key } from '../../../src/common/base/ids.js'
import { Auction, definitions, PlainAuction } from '../apps/auctions.js'

export const PAGE = { prefix: ['tenant-3'], limit: 20 } as const

export interface Counts {
  /** The rows of the index that one page reads, and the entities whose rows it reads. */
  readonly page: { readonly rows: number; readonly entities: number }
  /** The rows that one command writes. */
  readonly written: { readonly plain: number; readonly unindexedField: number; readonly move: number }
}

/** No other host of the app may be running. */
export async function countRows(cluster: ProcessCluster, name: string): Promise<Counts> {
  const db = await cluster.connect()
  const traffic = recordTraffic(HoldfastClient.coreOf(db)!)
  const app = await createApp(db, { name, modules: definitions, timeout: 60_000 })
  try {
    await app.index(Auction, 'ending').ready()
    return {
      page: await countPage(app, traffic.read),
      written: {
        plain: await countCommand(() => app.entity(PlainAuction, '0').visit(), traffic.written),
        unindexedField: await countCommand(() => app.entity(Auction, '0').visit(), traffic.written),
        move: await countCommand(() => app.entity(Auction, '0').bid(), traffic.written),
      },
    }
  } finally {
    await app.close()
    await db.close()
  }
}

async function countPage(app: App, read: Key[]): Promise<Counts['page']> {
  read.length = 0
  const { rows } = await app.index(Auction, 'ending').scanPage(PAGE)
  if (rows.length !== PAGE.limit) throw new Error(`a page has ${rows.length} rows; expected ${PAGE.limit}`)
  const keys = keysOfAuctions(read)
  const ids = keys.flatMap(([, id]) => (typeof id === 'string' ? [id] : []))
  return { rows: keys.filter(([group]) => group[3] === 'index').length, entities: new Set(ids).size }
}

/** Takes the lowest of several counts, because some commands also claim their shard or write a snapshot. */
async function countCommand(command: () => Promise<unknown>, written: Key[]): Promise<number> {
  const counts: number[] = []
  while (counts.length < 5) {
    written.length = 0
    await command()
    counts.push(keysOfAuctions(written).length)
  }
  return Math.min(...counts)
}

function recordTraffic(core: NonNullable<ReturnType<typeof HoldfastClient.coreOf>>): { read: Key[]; written: Key[] } {
  const traffic = { read: [] as Key[], written: [] as Key[] }
  const scanPage = core.scanPage.bind(core)
  const write = core.write.bind(core)
  core.scanPage = async (...args) => {
    const page = await scanPage(...args)
    traffic.read.push(...page.rows.map(({ key }) => key))
    return page
  }
  core.write = (...args) => {
    traffic.written.push(...args[0].writes.map(({ key }) => key))
    return write(...args)
  }
  return traffic
}

/** Leaves out the host's heartbeats and its reads of the registry. */
function keysOfAuctions(stored: readonly Key[]): [RowKey, ...RowKey][] {
  const keys = stored.map((key) => decodeKey(key) as unknown as [RowKey, ...RowKey])
  return keys.filter(([group]) => definitions.some(({ type }) => group[2] === type))
}
