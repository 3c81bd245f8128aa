import { describe, expect, it, vi } from 'vitest'
import { indexKeys } from '../../../../src/app/model/entity/indexes/rows.js'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { Activation } from '../../../../src/app/runtime/owner/activation.js'
import { EntityEntries } from '../../../../src/app/runtime/owner/indexes/entity-entries.js'
import { currentIndexVersion } from '../../../../src/app/runtime/storage/indexes/read.js'
import { HoldfastClient } from '../../../../src/client/holdfast.js'
import { LockQueue } from '../../../../src/store/replicas/requests/transactions/lock-queue.js'
import { simulate } from '../../../../src/testing/index.js'
import { isFullVolume } from '../../../support/volume.js'
import {
  APP,
  Auction,
  auction,
  INDEXES,
  openAuctions,
  prices,
  SHARDS,
  type Site,
  Unindexed,
  withSite,
} from './auctions.js'

/** Returns the keys that a host writes for a command on an auction with one bid. */
async function keysWrittenBy(release: typeof Auction, command: (site: Site) => Promise<unknown>): Promise<string[]> {
  const written: string[] = []
  await withSite(release, async (site) => {
    await openAuctions(site.app, 1)
    await site.app.entity(Auction, 'a0').bid('ann', 1)
    await site.cluster.clock.sleep('1s')
    const batch = vi.spyOn(site.host.db, 'batch')
    await command(site)
    for (const operation of batch.mock.calls.flatMap(([operations]) => operations))
      if (!('check' in operation)) written.push(JSON.stringify(Object.values(operation)[0]))
  })
  return written.filter((key) => key.includes('"auction"'))
}

it('commands that change no indexed value write the same rows as without indexes', async () => {
  const commands = async ({ app }: Site) => {
    await app.entity(Auction, 'a0').edit({ visits: 1, endsAt: new Date(0) })
    await app.entity(Auction, 'a0').bid('ann', 2)
  }
  const plain = await keysWrittenBy(Unindexed, commands)
  expect(plain).toHaveLength(4)
  expect(await keysWrittenBy(Auction, commands)).toEqual(plain)
})

it('a new item writes its own entry, and none of the others', async () => {
  const written = await keysWrittenBy(Auction, ({ app }) => app.entity(Auction, 'a0').bid('bob', 2))
  expect(written.filter((key) => key.includes('"index"'))).toEqual([expect.stringContaining('"bob"')])
})

it('a page loads no entity, and reads the same rows however many entities there are', {
  timeout: 600_000,
}, async () => {
  const few = isFullVolume ? 1_000 : 100
  const many = isFullVolume ? 100_000 : 1_000
  const cluster = simulate({ seed: 1, nodes: 1 })
  const scenario = async () => {
    const host = await cluster.host({ name: APP, entities: [auction({ indexes: { ending: INDEXES.ending } })] })
    const measurePage = async () => {
      await host.index(Auction, 'ending').ready()
      await host.close()
      await host.restart()
      await cluster.clock.sleep(500)
      const loads = vi.spyOn(EntityEntries.prototype, 'readWith')
      const core = HoldfastClient.coreOf(host.db)!
      const [scans, gets] = [vi.spyOn(core, 'scanPage'), vi.spyOn(core, 'get')]
      await host.index(Auction, 'ending').scanPage({ prefix: ['acme', 'open'], limit: 20 })
      const rows = scans.mock.settledResults.reduce((sum, { value }) => sum + value.count, 0)
      const cost = { loads: loads.mock.calls.length, gets: gets.mock.calls.length, rows }
      vi.restoreAllMocks()
      return cost
    }
    await openAuctions(host, few)
    const costWithFew = await measurePage()
    for (let first = few; first < many; first += few) await openAuctions(host, few, first)
    // The one get is a new host's check whether the entries are being refreshed.
    expect(costWithFew).toEqual({ loads: 0, gets: 1, rows: 21 + SHARDS })
    expect(await measurePage()).toEqual(costWithFew)
  }
  await cluster.run(scenario, { timeout: '1h' })
})

describe('the requests and rows of pages of 20', () => {
  const page = ({ host }: Site) => host.index(Auction, 'byPrice').scanPage({ limit: 20 })
  const command = ({ host }: Site) => host.entity(Auction, 'a0').edit({ visits: 1 })

  /** Counts the host's scans of the type. Its shards are in one range, so one request finds a version. */
  async function costOf({ host }: Site, read: () => Promise<unknown>) {
    const scans = vi.spyOn(HoldfastClient.coreOf(host.db)!, 'scanPage')
    await read()
    const pages = scans.mock.settledResults.filter((_, at) => scans.mock.calls[at]![0].start.includes('auction'))
    scans.mockRestore()
    return { requests: pages.length, rows: pages.reduce((sum, { value }) => sum + value.count, 0) }
  }

  it.each([
    { name: 'one page after a command', before: command, pages: 1, requests: 3, rows: 21 + SHARDS },
    { name: 'one page after another page', before: page, pages: 1, requests: 2, rows: 21 },
    { name: '50 concurrent pages', before: command, pages: 50, requests: 50 + 2, rows: 50 * 21 + SHARDS },
  ])('$name', ({ before, pages, requests, rows }) =>
    withSite(Auction, async (site) => {
      await openAuctions(site.host, 30)
      await site.host.index(Auction, 'byPrice').ready()
      await site.cluster.clock.sleep(300)
      await before(site)
      const read = () => Promise.all(Array.from({ length: pages }, () => page(site)))
      expect(await costOf(site, read)).toEqual({ requests, rows })
    }),
  )
})

it('a read does not take its version from a probe that was already in flight', () =>
  withSite(Auction, async ({ cluster, host }) => {
    await openAuctions(host, 1)
    await host.index(Auction, 'byPrice').ready()
    const { db } = cluster
    const core = HoldfastClient.coreOf(db)!
    const scanPage = core.scanPage.bind(core)
    vi.spyOn(core, 'scanPage').mockImplementationOnce(async (request) => {
      const reply = await scanPage(request)
      await cluster.clock.sleep(200)
      return reply
    })
    const type = { app: APP, type: 'auction', shards: SHARDS }
    const slow = currentIndexVersion(db, type)
    await cluster.clock.sleep(50)
    await host.entity(Auction, 'a0').edit({ price: 7 })
    const entry = await host.db.getEntry(indexKeys.entry(type, 3, 7, 'a0'))
    expect(await currentIndexVersion(db, type)).toBeGreaterThanOrEqual(entry!.version)
    expect(await slow).toBeLessThan(entry!.version)
  }))

it('a build keeps one page of entities in memory for each shard', () =>
  withSite(Unindexed, async ({ app, host }) => {
    await openAuctions(app, 300)
    await host.close()
    const inMemory: number[] = []
    const { reindex } = Activation.prototype
    vi.spyOn(Activation.prototype, 'reindex').mockImplementation(function (this: Activation) {
      inMemory.push(this.shard.activations.size)
      reindex.call(this)
    })
    await host.restart({ entities: [Auction] })
    await app.index(Auction, 'byPrice').ready()
    expect(inMemory).toHaveLength(300)
    expect(Math.max(...inMemory)).toBe(appLimits.indexBuildPageEntities)
  }))

it('a reader that waits for a host that died between the two phases delays no writer', () =>
  withSite(Auction, async ({ app, host, cluster }) => {
    const { clock } = cluster
    await openAuctions(app, 1)
    await app.index(Auction, 'byPrice').ready()
    // Another process holds the lock, so that no shard has to move.
    const doomed = await cluster.host({ name: 'other', entities: [Unindexed] })
    const { onProposed } = LockQueue.prototype
    const crashed = new Promise<void>((resolve) => {
      vi.spyOn(LockQueue.prototype, 'onProposed').mockImplementationOnce(function (this: LockQueue, prepare) {
        onProposed.call(this, prepare)
        doomed.crash()
        resolve()
      })
    })
    const entry = indexKeys.entry({ app: APP, type: 'auction' }, 3, 7, 'b')
    void doomed.db.batch([
      { put: [['home']], value: {} },
      { put: entry, value: {} },
    ])
    await crashed
    // After this commit, a read's version is above that of the lock.
    await app.entity(Auction, 'a0').edit({ price: 1 })
    const read = prices(host)
    await clock.sleep(20)
    const written = app.entity(Auction, 'a0').edit({ price: 5 })
    const first = Promise.race([read, written.then(() => 'the write'), clock.sleep(200)])
    expect(await first).toBe('the write')
    expect(await read).toEqual(['a0=1'])
  }))
