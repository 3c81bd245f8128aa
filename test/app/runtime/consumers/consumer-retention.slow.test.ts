import { describe, expect, it, vi } from 'vitest'
import { type ConsumerOptions, consumer } from '../../../../src/app/index.js'
import type { RowKey } from '../../../../src/app/model/entity/rows.js'
import { HoldfastError } from '../../../../src/client/index.js'
import type { SimulatedCluster, SimulatedHost } from '../../../../src/testing/index.js'
import { errorOf, listEntity, scenario, upTo } from '../entities/fixtures.js'

const Short = listEntity({ retention: '1s', shards: 1 })
const limits = { timerIndexPeriodMs: 1_000 }
const CURSOR_LIFETIME_MS = 3_000

function recordingConsumer(options: Pick<ConsumerOptions<unknown>, 'retentionHold'> = {}) {
  const items: unknown[] = []
  const notes = consumer('notes', { source: Short, ...options }, (batch) =>
    items.push(...batch.map(({ events }) => events[0]?.[1])),
  )
  return { notes, items }
}

/** Makes a host's watch cursors expire after seconds instead of minutes. Those of earlier processes have expired. */
function shortenCursorLifetime(host: SimulatedHost): void {
  const watch = host.db.watch.bind(host.db)
  const issuedAt = new Map<unknown, number>()
  vi.spyOn(host.db, 'watch').mockImplementation(async function* (options) {
    if (options?.from !== undefined && host.nowMs() - (issuedAt.get(options.from) ?? 0) > CURSOR_LIFETIME_MS)
      throw new HoldfastError('COMPACTED', 'the cursor has expired')
    for await (const batch of watch(options)) {
      issuedAt.set(batch.cursor, host.nowMs())
      yield batch
    }
  })
}

async function restartWithExpiredCursor(cluster: SimulatedCluster, host: SimulatedHost): Promise<void> {
  await host.restart()
  shortenCursorLifetime(host)
  await cluster.clock.sleep(4_000)
}

describe("a consumer that is offline for longer than its source's retention", () => {
  it('gets every commit, after which the source is trimmed', () =>
    scenario({ modules: [Short], limits }, async ({ app, cluster }) => {
      const { notes, items } = recordingConsumer()
      const list = app.entity(Short, 'a')
      const host = await cluster.host({ name: 'test', modules: [notes], limits })
      await Promise.all([list.add(0), cluster.clock.sleep(1_000)])
      host.crash()
      await Promise.all([...upTo(200).map((n) => list.add(n)), cluster.clock.sleep(8_000)])
      await restartWithExpiredCursor(cluster, host)
      expect(items).toEqual([0, ...upTo(200)])
      expect(await app.consumer(notes).status()).toMatchObject({ lag: 0, missed: 0 })
      expect(await errorOf(list.stateAt(200))).toMatch(/^COMPACTED/)
    }))

  it.each([0, 1])('reports what it missed beyond its hold as lag, having consumed %i commits before', (consumed) =>
    scenario({ modules: [Short], limits }, async ({ app, cluster, hosts }) => {
      const { notes, items } = recordingConsumer({ retentionHold: '2s' })
      const handle = app.consumer(notes)
      const host = await cluster.host({ name: 'test', modules: [recordingConsumer().notes], limits })
      await host.restart({ modules: [notes] })
      if (consumed > 0) await Promise.all([app.entity(Short, 'a').add(0), cluster.clock.sleep(4_000)])
      host.crash()
      await Promise.all([...upTo(10).map((n) => app.entity(Short, 'a').add(n)), app.entity(Short, 'purged').add(1)])
      await Promise.all([app.deleteEntity(Short, 'purged'), cluster.clock.sleep(6_000)])
      expect(await handle.status()).toMatchObject({ lag: 12, retentionHoldMs: 2_000 })
      expect(hosts[0]!.logs.join()).toContain('consumer notes has exceeded its retentionHold')
      await restartWithExpiredCursor(cluster, host)
      expect(items.slice(consumed)).toEqual([])
      expect(await handle.status()).toMatchObject({ lag: 12, missed: 12 })
      expect(host.logs.join()).toContain('error: consumer notes missed 12 commits of list')
      await handle.acknowledgeMissed()
      expect(await handle.status()).toMatchObject({ lag: 0, missed: 0 })
    }),
  )
})

it('a new consumer reports the commits that expired before it existed', () =>
  scenario({ modules: [Short], limits }, async ({ app, cluster }) => {
    const { notes, items } = recordingConsumer()
    await Promise.all([...upTo(10).map((n) => app.entity(Short, 'a').add(n)), cluster.clock.sleep(3_000)])
    await Promise.all([cluster.host({ name: 'test', modules: [notes], limits }), cluster.clock.sleep(1_000)])
    expect([items, await app.consumer(notes).status()]).toMatchObject([[], { lag: 10, missed: 10 }])
  }))

it('a consumer whose scan outlasts its cursor catches up without scanning everything again', () =>
  scenario({ modules: [Short] }, async ({ app, cluster }) => {
    const { notes, items } = recordingConsumer()
    await app.entity(Short, '0').add(0)
    const host = await cluster.host({ name: 'test', modules: [notes] })
    const scan = host.db.scan.bind(host.db)
    let fullScans = 0
    shortenCursorLifetime(host)
    vi.spyOn(host.db, 'scan').mockImplementation(async function* (options) {
      if ((options?.start as RowKey | undefined)?.[1] === '') {
        fullScans++
        await cluster.clock.sleep(CURSOR_LIFETIME_MS + 1_000)
      }
      yield* scan(options)
    })
    for (const n of upTo(30)) await Promise.all([app.entity(Short, `${n % 3}`).add(n), cluster.clock.sleep(300)])
    const byEntity = (numbers: number[]) => numbers.toSorted((a, b) => (a % 3) - (b % 3))
    expect(byEntity(items as number[])).toEqual(byEntity([0, ...upTo(30)]))
    expect([fullScans, await app.consumer(notes).status()]).toMatchObject([1, { lag: 0 }])
  }))
