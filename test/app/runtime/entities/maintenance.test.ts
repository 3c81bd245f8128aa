import { describe, expect, it, vi } from 'vitest'
import type { StoredCommit } from '../../../../src/app/model/entity/log/commit.js'
import { readAppRegistry } from '../../../../src/app/runtime/routing/directory.js'
import type { Holdfast } from '../../../../src/client/index.js'
import { List, listEntity, scenario, upTo } from './fixtures.js'

/** Returns the commits that deleted a timer index entry without writing a new one. */
async function timerIndexDeletions(db: Holdfast): Promise<StoredCommit[]> {
  const commits: StoredCommit[] = []
  for await (const { value } of db.scan<StoredCommit | null>({ keyType: 'tuple', includeInternal: true })) {
    if (value?.wakeAt === null && 'timeMs' in value) commits.push(value)
  }
  return commits
}

describe('timer index entries', () => {
  it('are not all updated at the same instant when a period ends', () =>
    scenario(
      { modules: [listEntity({ shards: 16 })], limits: { timerIndexPeriodMs: 4_000 } },
      async ({ app, cluster }) => {
        await Promise.all(upTo(24).map((id) => app.entity(List, `${id}`).ring('bell', 0)))
        await cluster.clock.sleep(8_500)
        const times = (await timerIndexDeletions(cluster.db)).map(({ timeMs }) => timeMs)
        expect(times).toHaveLength(24)
        expect(Math.max(...times) - Math.min(...times)).toBeGreaterThan(2_000)
      },
    ))

  it('are deleted with the last message, but only once per period', () =>
    scenario({}, async ({ app, cluster }) => {
      for (const item of upTo(3)) {
        await app.entity(List, 'a').tell('b', 'add', [item])
        await cluster.clock.sleep(200)
        expect(await timerIndexDeletions(cluster.db)).toHaveLength(1)
      }
    }))
})

it('a host whose reads are slow still sends a heartbeat every second', () =>
  scenario({}, async ({ app, cluster, hosts }) => {
    const { db, host } = hosts[0]!
    const getEntry = db.getEntry.bind(db)
    const slowRead = vi.spyOn(db, 'getEntry').mockImplementationOnce(async (key) => {
      await cluster.clock.sleep(5_000)
      return getEntry(key)
    })
    await cluster.clock.sleep(4_500)
    expect(slowRead).toHaveBeenCalled()
    const { writtenMs } = (await readAppRegistry(cluster.db, 'test')).hosts.get(host!)!
    expect(app.nowMs() - writtenMs).toBeLessThan(1_100)
  }))
