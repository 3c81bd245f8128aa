import { describe, expect, it } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { DATA } from '../../store/replicas/requests.js'

const KEYS = Array.from({ length: 40 }, (_, at) => `a${String(at).padStart(2, '0')}`)
const RETENTION_MS = 2_000
const PIN_MS = 3_000

describe('a scan that outlasts the history retention', () => {
  it.each([false, true])(
    'reads at one version despite writes, a split, a crash, restarts and long pauses (reverse: %s)',
    async (reverse) => {
      const limits = { historyRetentionMs: RETENTION_MS, readPinMs: PIN_MS, scanRowsMax: 2 }
      const cluster = new SimCluster({ seed: `long ${reverse}`, limits })
      await cluster.start()
      const { core, process } = cluster.clientCore()
      const db = new HoldfastClient(core, 'utf8')
      const pause = (ms: number) => new Promise<void>((resolve) => void process.clock.setTimer(ms, resolve))
      const putAll = (value: string) => Promise.all(KEYS.map((name) => db.put(name, value)))
      const gcThreshold = () =>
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
        16: () => pause(3 * PIN_MS),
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
      const expected = KEYS.map((name) => `${name} old`)
      expect(found).toEqual(reverse ? expected.reverse() : expected)

      // Once the scan no longer pins its version, the GC threshold must advance past it.
      await cluster.run(async () => {
        await putAll('last')
        await pause(2 * PIN_MS + 2 * RETENTION_MS)
      })
      expect(gcThreshold()).toBeGreaterThan(first + 1_000 * 2_048)
      expect(cluster.violations).toEqual([])
    },
  )

  it('fails with COMPACTED if it pins history for longer than allowed', async () => {
    const limits = { historyRetentionMs: RETENTION_MS, readPinMs: PIN_MS, historyPinMsMax: 5_000, scanRowsMax: 2 }
    const cluster = new SimCluster({ seed: 'too long', limits })
    await cluster.start()
    const { core, process } = cluster.clientCore()
    const db = new HoldfastClient(core, 'utf8')
    const read = async () => {
      for (const name of KEYS) await db.put(name, 'old')
      for await (const _ of db.scan({ prefix: 'a' })) {
        await Promise.all(KEYS.map((name) => db.put(name, 'new')))
        await new Promise<void>((resolve) => void process.clock.setTimer(1_000, resolve))
      }
    }
    await expect(cluster.run(read)).rejects.toMatchObject({ code: 'COMPACTED' })
  })
})
