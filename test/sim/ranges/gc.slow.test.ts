import { describe, expect, it, vi } from 'vitest'
import type { ClientCore } from '../../../src/client/core.js'
import type { Version } from '../../../src/common/base/ids.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { Client, DATA, get, text } from '../../store/replicas/requests.js'
import { fill } from '../helpers.js'

const KEYS = Array.from({ length: 20 }, (_, at) => `a${String(at).padStart(2, '0')}`)
/** Long enough for one GC cycle: the GC threshold advances every ten seconds, and a GC pass starts every five. */
const GC_CYCLE_MS = 16_000

async function startCluster(
  seed: string,
  historyRetentionMs: number,
): Promise<{ cluster: SimCluster; core: ClientCore }> {
  // One page of a scan can read every version of all keys.
  const limits = { stateSyncEveryBytes: 65_536, scanReadBytesMax: 65_536, historyRetentionMs }
  const cluster = new SimCluster({ seed, limits })
  await cluster.start()
  return { cluster, core: cluster.clientCore().core }
}

function put(core: ClientCore, key: string, value: string): Promise<unknown> {
  const write = { kind: 'put', key: rawKey(key), codec: 'utf8', value: Buffer.from(value) } as const
  return core.write({ conditions: [], writes: [write], returnCurrent: false })
}

function putAll({ cluster, core }: { cluster: SimCluster; core: ClientCore }, value: string): Promise<unknown> {
  return cluster.run(() => Promise.all(KEYS.map((key) => put(core, key, value))))
}

/** Advances the time with enough writes to cause several state syncs. */
async function runWithWrites({ cluster, core }: { cluster: SimCluster; core: ClientCore }, ms: number): Promise<void> {
  for (let elapsedMs = 0; elapsedMs < ms; elapsedMs += 500) {
    await cluster.run(() => Promise.all([1, 2, 3, 4].map((at) => put(core, `filler ${at}`, 'x'.repeat(500)))))
    await cluster.runFor(500)
  }
}

function scanPage(core: ClientCore, from: string, at: Version | null, limit = 100) {
  const span = { start: rawKey(from), end: rawKey('b') }
  return core.scanPage({ ...span, reverse: false, keysOnly: false, limit, at })
}

describe('MVCC garbage collection', () => {
  it('keeps overwritten versions for a running scan during the retention time', async () => {
    const fixture = await startCluster('scan', 60_000)
    const { cluster, core } = fixture
    await putAll(fixture, 'old')
    const first = await cluster.run(() => scanPage(core, 'a', null, 5))
    await putAll(fixture, 'new')
    await runWithWrites(fixture, GC_CYCLE_MS)
    const rest = await cluster.run(() => scanPage(core, 'a05', first.version))
    expect(rest.rows.map(({ value }) => text(value))).toEqual(Array.from({ length: 15 }, () => 'old'))
    expect(cluster.violations).toEqual([])
  })

  it('passes its threshold to both ranges of a split, which reject reads at older versions', async () => {
    const fixture = await startCluster('split', 1_000)
    const { cluster, core } = fixture
    await putAll(fixture, 'old')
    const { version: at } = await cluster.run(() => scanPage(core, 'a', null, 5))
    await putAll(fixture, 'new')
    await runWithWrites(fixture, GC_CYCLE_MS)
    await cluster.run(() => core.split(rawKey('a10')))
    for (const from of ['a05', 'a10']) {
      await expect(cluster.run(() => scanPage(core, from, at))).rejects.toMatchObject({ code: 'COMPACTED' })
    }
    expect(cluster.violations).toEqual([])
  })

  it.each([
    ['many passes', 8],
    ['a single pass', 128],
  ])(
    'visits only the changed keys of a range that takes %s to scan, and leaves no garbage',
    async (_, gcPassRowsMax) => {
      const limits = { historyRetentionMs: 1_000, sessionRetentionMs: 1_000, stateReadRowsMax: 8, gcPassRowsMax }
      const cluster = new SimCluster({ seed: 1, limits })
      await cluster.start()
      const keys = [...(await fill(cluster, 'a', 100, 10)).keys()]
      await cluster.runFor(GC_CYCLE_MS)
      const gcSpy = vi.spyOn(cluster.node(1).state!, 'gc')
      const db = cluster.client()
      for (const key of keys.slice(0, 12)) {
        // With this many versions, the tombstone can only be deleted after a state sync.
        await cluster.run(() => Promise.all(KEYS.map((value) => db.put(key, value))).then(() => db.delete(key)))
        await cluster.runFor(1_000)
      }
      await cluster.runFor(2 * GC_CYCLE_MS)
      const visited = gcSpy.mock.calls.flatMap<string>(([work]) => work.keys ?? 'all')
      expect(new Set(visited)).toEqual(new Set(keys.slice(0, 12).map((key) => rawKey(key))))
      expect(cluster.uncollectedGarbage).toBeNull()
    },
  )

  it.each([1, 2, 3, 4])(
    'does not resurrect a deleted key if the power fails immediately afterwards (seed %i)',
    async (seed) => {
      const fixture = await startCluster(`power ${seed}`, 1_000)
      const { cluster, core } = fixture
      // Write more versions than a GC pass deletes in one batch.
      for (let round = 0; round < 700; round += 50) {
        await cluster.run(() => Promise.all(Array.from({ length: 50 }, (_, at) => put(core, 'a00', `${round + at}`))))
      }
      const { version } = await cluster.run(() =>
        core.write({ conditions: [], writes: [{ kind: 'delete', key: rawKey('a00') }], returnCurrent: false }),
      )
      const replicas = () => cluster.nodes.map(({ store }) => store!.replica(DATA)!)
      while (replicas().some(({ durable }) => (durable?.gcThreshold ?? 0) <= version)) await runWithWrites(fixture, 500)
      // From here on nothing is written, so there are no state syncs.
      await cluster.runFor(5_500)
      for (const { id } of cluster.nodes) cluster.crash(id)
      for (const { id } of cluster.nodes) cluster.restart(id)
      await cluster.runWhile(() => !cluster.isCaughtUp, 20_000)
      for (const { store } of cluster.nodes) {
        const client = new Client()
        const request = { ...get(['a00']), weak: { kind: 'follower' } } as const
        store!.submit([request], client)
        await cluster.runWhile(() => client.outcome(request) === 'nothing', 1_000)
        expect(client.values(request)).toEqual([null])
      }
      expect(cluster.violations).toEqual([])
    },
  )
})
