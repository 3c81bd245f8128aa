import { describe, expect, it } from 'vitest'
import { HoldfastClient } from '../../src/client/holdfast.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { DATA } from '../store/replicas/requests.js'

const NAMES = Array.from({ length: 40 }, (_, at) => `a${String(at).padStart(2, '0')}`)
const KEPT_MS = 2_000
const HELD_MS = 3_000

describe('a scan that takes longer than history is kept', () => {
  it.each([false, true])(
    'shows all as it was at one version while writes go on, over a split, a crash, restarts and long pauses (reversed: %s)',
    async (reverse) => {
      const limits = { historyRetentionMs: KEPT_MS, readPinMs: HELD_MS, scanRowsMax: 2 }
      const cluster = new SimCluster({ seed: `long ${reverse}`, limits })
      await cluster.start()
      const { core, process } = cluster.clientCore()
      const db = new HoldfastClient(core, 'utf8')
      const pause = (ms: number) => new Promise<void>((resolve) => void process.clock.setTimer(ms, resolve))
      const putAll = (value: string) => Promise.all(NAMES.map((name) => db.put(name, value)))
      const floor = () =>
        cluster.node(cluster.leaderOf(DATA) ?? 1).store!.replica(DATA)!.machine.bookkeeping.gcThreshold
      await cluster.run(() => putAll('old'))

      const found: string[] = []
      let first = 0
      const events: Record<number, () => unknown> = {
        6: () => db.cluster.split('a20'),
        10: () => {
          const leader = cluster.leaderOf(DATA)!
          cluster.crash(leader)
          cluster.restart(leader)
        },
        16: () => pause(3 * HELD_MS),
        20: () => {
          for (const { id } of cluster.nodes) cluster.crash(id)
          for (const { id } of cluster.nodes) cluster.restart(id)
        },
      }
      await cluster.run(async () => {
        for await (const { key, value, version } of db.scan({ prefix: 'a', reverse })) {
          found.push(`${key} ${value}`)
          first ||= version
          await events[found.length]?.()
          await putAll(`new ${found.length}`)
          await pause(300)
        }
      }, 120_000)
      const expected = NAMES.map((name) => `${name} old`)
      expect(found).toEqual(reverse ? expected.reverse() : expected)

      // When nobody reads the old version any more, the history must be deleted.
      await cluster.run(async () => {
        await putAll('last')
        await pause(2 * HELD_MS + 2 * KEPT_MS)
      })
      expect(floor()).toBeGreaterThan(first + 1_000 * 2_048)
      expect(cluster.violations).toEqual([])
    },
  )

  it('ends with an error if it extends history for longer than allowed', async () => {
    const limits = { historyRetentionMs: KEPT_MS, readPinMs: HELD_MS, historyPinMsMax: 5_000, scanRowsMax: 2 }
    const cluster = new SimCluster({ seed: 'too long', limits })
    await cluster.start()
    const { core, process } = cluster.clientCore()
    const db = new HoldfastClient(core, 'utf8')
    const read = async () => {
      for (const name of NAMES) await db.put(name, 'old')
      for await (const _ of db.scan({ prefix: 'a' })) {
        await Promise.all(NAMES.map((name) => db.put(name, 'new')))
        await new Promise<void>((resolve) => void process.clock.setTimer(1_000, resolve))
      }
    }
    await expect(cluster.run(read)).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})
