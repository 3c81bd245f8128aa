import { describe, expect, it, vi } from 'vitest'
import { consumer, graph, task } from '../../../src/app/index.js'
import { keys, shardNumber } from '../../../src/app/model/entity/rows.js'
import { readAppRegistry } from '../../../src/app/runtime/routing/directory.js'
import { encodeKey } from '../../../src/client/data/keys.js'
import type { Holdfast } from '../../../src/client/index.js'
import { HoldfastError } from '../../../src/common/base/errors.js'
import type { Version } from '../../../src/common/base/ids.js'
import { versionAt, versionMs } from '../../../src/common/base/version.js'
import { resumeApp } from '../../../src/platform/deploy/pause.js'
import { backupId } from '../../../src/server/backup/catalog.js'
import { planRestore } from '../../../src/server/backup/restore.js'
import type { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { SimHosts } from '../../../src/testing/simulator/hosts/hosts.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { EPOCH_MS } from '../../../src/testing/simulator/world/process.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { errorOf, List, upTo } from '../../app/runtime/entities/fixtures.js'
import { BackupWorkload } from '../store/backups.js'
import { checkRestores, startRestoredCluster } from '../store/restore.js'
import { numberedKeys, startCluster } from './backup-fixture.js'

const SHARDS = 4

describe('a backup', () => {
  it.each([300, 3_000])(
    'after the first reads only what has changed among %i rows, even across a split',
    async (count) => {
      const { cluster, db, backups, put, snapshot, check } = await startCluster()
      const longestKey = 'b'.repeat(4_092)
      await put(1, ...numberedKeys('a', count), longestKey, 'z')
      await snapshot()
      await put(2, 'a3', 'a7', 'new', 'gone', longestKey)
      await cluster.run(() => Promise.all([db.delete('a8'), db.delete('gone'), db.cluster.split('a5')]))
      await put(3, 'a7')
      const [scans, reads] = [vi.spyOn(backups.core, 'scanPage'), vi.spyOn(backups.store, 'read')]
      const { backup, manifest } = await snapshot()
      expect([backup.kind, manifest.chunks.reduce((sum, { records }) => sum + records, 0)]).toEqual(['incremental', 5])
      expect(scans.mock.settledResults.flatMap(({ value }) => value.rows).length).toBeLessThan(15)
      expect(reads.mock.calls.filter(([folder]) => folder === 'chunks')).toEqual([])
      // With this many changes, the first range is scanned instead.
      await put(4, ...numberedKeys('a', count / 3), 'z')
      expect((await snapshot()).manifest.ranges).toHaveLength(3)
      await check()
    },
  )

  it('keeps its base from being pruned while it runs', async () => {
    const { cluster, backups, put, snapshot, kinds, check } = await startCluster()
    await snapshot()
    await put(1, 'a')
    const { repository } = backups
    vi.spyOn(repository, 'commit').mockImplementationOnce(async (backup, manifest) => {
      for (const _ of upTo(2)) await backups.backup().snapshot({ isFull: true })
      expect(await repository.prune(0)).toEqual([])
      return repository.commit(backup, manifest)
    })
    expect((await snapshot()).backup.kind).toBe('incremental')
    await check()
    await cluster.run(() => repository.prune(0))
    expect(await kinds()).not.toContain('incremental')
  })

  it('that was killed two days ago no longer holds its base', async () => {
    const { cluster, backups, snapshot } = await startCluster()
    const { backup } = await snapshot()
    const to = versionAt(versionMs(backup.to) - 2 * 86_400_000)
    const hold = `manifests/${backupId({ ...backup, kind: 'incremental', from: backup.to, to })}.hold`
    backups.store.files.set(hold, new Uint8Array())
    for (const _ of upTo(2)) await snapshot(true)
    expect(await cluster.run(() => backups.repository.prune(0))).toContainEqual(backup)
    expect(backups.store.files.has(hold)).toBe(false)
  })

  it('does not retain the buffers of unchanged rows while changed rows wait for their chunk', async () => {
    const { backups, put, snapshot } = await startCluster()
    await put(1, ...numberedKeys('a', 20))
    await snapshot()
    await put(2, 'a3')
    const writeChunk = vi.spyOn(backups.repository, 'writeChunk')
    await snapshot()
    expect(writeChunk.mock.calls.flatMap(([, , chunk]) => chunk.map(({ value }) => value!.buffer.byteLength))).toEqual([
      1,
    ])
  })

  it('includes the writes of a range whose clock is ahead, and all later writes get higher versions', async () => {
    const { cluster, db, put, snapshot, check } = await startCluster()
    const { core } = cluster.clientCore()
    await put(1, 'a')
    core.see(versionAt(versionMs((await cluster.run(() => db.put('z', 0))).version as Version) + 1_500))
    const writes = [{ kind: 'put', key: rawKey('z'), codec: 'bytes', value: new Uint8Array(1) } as const]
    const ahead = await cluster.run(() => core.write({ conditions: [], writes, returnCurrent: false }))
    const { backup } = await snapshot()
    const [after] = await put(2, 'a')
    expect([ahead.version <= backup.to, backup.to < after!.version]).toEqual([true, true])
    await check()
  })

  it('pins the history that it needs beyond the retention time', async () => {
    const { cluster, db, backups, put, snapshot, check } = await startCluster({
      limits: { historyRetentionMs: 2_000, readPinMs: 1_000 },
    })
    await put(1, 'a', 'z')
    await snapshot()
    const read = backups.store.read.bind(backups.store)
    backups.store.read = async (folder, name) => {
      for (const n of folder === 'manifests' ? upTo(500) : []) await db.put('z', n).then(() => sleep(cluster, 50))
      return read(folder, name)
    }
    expect((await snapshot()).backup.kind).toBe('incremental')
    await check()
  })

  describe('that outlasts the history while the cluster changes', () => {
    const HISTORY_MS = 2_000
    type Change = (db: Holdfast) => Promise<unknown>
    const CHANGES: [string, Change][] = [
      ['a delete', (db) => db.delete('z')],
      ['a split', (db) => db.cluster.split('x')],
    ]

    async function startSlowBackup(change: Change, { isDiskFull }: { isDiskFull: boolean }) {
      const fixture = await startCluster({ nodes: 1, limits: { historyRetentionMs: HISTORY_MS, readPinMs: 1_500 } })
      const { cluster, db, backups, put } = fixture
      await put(1, 'a', 'z')
      const scanPage = backups.core.scanPage.bind(backups.core)
      let stall: Promise<unknown> | undefined
      const changeAndStall = async () => {
        await change(db)
        if (isDiskFull) Object.assign(cluster.node(1).disk.usage, { freeBytes: 900_000, reserveBytes: 1_000_000 })
        await sleep(cluster, 5 * HISTORY_MS)
      }
      // Only the backup's reads of values wait. Its pins read keys, and go on.
      vi.spyOn(backups.core, 'scanPage').mockImplementation(async (request, call) => {
        if (request.keysOnly) return scanPage(request, call)
        stall ??= changeAndStall()
        await stall
        return scanPage(request, call)
      })
      return fixture
    }

    it.each(CHANGES)('succeeds after %s', async (_, change) => {
      const { snapshot } = await startSlowBackup(change, { isDiskFull: false })
      expect((await snapshot()).backup.kind).toBe('full')
    })

    it.each(CHANGES)('fails with advice after %s on a full disk, and succeeds if repeated', async (_, change) => {
      const { snapshot } = await startSlowBackup(change, { isDiskFull: true })
      await expect(snapshot()).rejects.toMatchObject({
        code: 'COMPACTED',
        message: expect.stringContaining('take the backup again'),
      })
      expect((await snapshot()).backup.kind).toBe('full')
    })
  })

  it('is either complete or absent, wherever writing or pruning it is interrupted', async () => {
    const { cluster, backups, put, snapshot, kinds, check } = await startCluster()
    await put(0, 'a', 'z')
    await snapshot()
    const failures = { backup: 0, prune: 0 }
    const interruptAtEachStep = async (what: keyof typeof failures, action: () => Promise<unknown>) => {
      for (let isDone = false; !isDone; failures[what]++) {
        await put(failures[what], 'a', 'z')
        backups.store.operationsLeft = failures[what]
        isDone = (await errorOf(action())) === 'no error'
        expect((await backups.store.snapshotRepository().verify()).problems).toEqual([])
      }
      backups.store.operationsLeft = Number.POSITIVE_INFINITY
    }
    await interruptAtEachStep('backup', snapshot)
    await check()
    // The holds of the interrupted backups would delay pruning by two days.
    for (const path of backups.store.files.keys()) if (path.endsWith('.hold')) backups.store.files.delete(path)
    await snapshot(true)
    await interruptAtEachStep('prune', () => cluster.run(() => backups.repository.prune(0)))
    expect([await kinds(), failures.backup > 8, failures.prune > 1]).toEqual([['full'], true, true])
    await check()
  })

  it('with any corrupt or missing file fails to verify and to restore, and a missing key list forces a full backup', async () => {
    const { cluster, backups, put, snapshot } = await startCluster()
    await put(1, 'a', 'z')
    await snapshot()
    await put(2, 'a')
    const { to: version } = (await snapshot()).backup
    const { files } = backups.store
    for (const [path, bytes] of [...files]) {
      for (const corrupt of [bytes.map((byte, at) => (at === bytes.length >> 1 ? byte ^ 1 : byte)), null]) {
        // Without its manifest, the newest backup simply does not exist, so there is nothing to detect.
        if (corrupt === null && path.startsWith(`manifests/${version}`)) continue
        if (corrupt === null) files.delete(path)
        else files.set(path, corrupt)
        expect((await backups.store.snapshotRepository().verify()).problems, path).toHaveLength(1)
        const restoring = startRestoredCluster(cluster, backups, { version, seed: 1 })
        expect(await restoring.then(({ violations }) => violations.join(), String), path).toMatch(/is corrupt|missing/)
        files.set(path, bytes)
      }
    }
    files.delete([...files.keys()].find((path) => path.endsWith('.keys'))!)
    expect((await snapshot()).backup.kind).toBe('full')
  })

  it('is not pruned if the backup that supersedes it is corrupt', async () => {
    const { cluster, backups, put, snapshot, kinds } = await startCluster()
    await put(1, 'a')
    await snapshot()
    await cluster.runFor(10)
    const { to } = (await snapshot(true)).backup
    await cluster.runFor(10)
    await snapshot()
    const { files } = backups.store
    files.delete([...files.keys()].find((path) => path.startsWith(`chunks/${to}`) && path.endsWith('values'))!)
    await expect(cluster.run(() => backups.repository.prune(0))).rejects.toThrow('nothing was deleted')
    expect(await kinds()).toEqual(['full', 'full', 'incremental'])
  })

  it('fails to restore if the restored data does not match the recorded digest', async () => {
    const { cluster, backups, put, snapshot } = await startCluster()
    await put(1, 'a')
    await snapshot()
    await put(2, 'a')
    const { backup, manifest } = await snapshot()
    await cluster.run(() => backups.repository.commit(backup, { ...manifest, chunks: [] }))
    const { violations } = await startRestoredCluster(cluster, backups, { version: null, seed: 1 })
    expect(violations[0]).toMatch(/range 2 was restored as of .* with 1 records with digest \d+; expected 1 records/)
  })

  it('suggests the nearest points in time if the requested one is not covered, and is rejected for another cluster', async () => {
    const { cluster, backups, snapshot } = await startCluster()
    const first = versionMs((await snapshot()).backup.to)
    await cluster.runFor(1_000)
    const { to } = (await snapshot()).backup
    const repository = backups.store.snapshotRepository()
    expect((await planRestore(repository, { ms: versionMs(to) })).version).toBe(to)
    const times = [first, versionMs(to)].map((ms) => new Date(ms).toISOString())
    await expect(planRestore(repository, { ms: first + 5 })).rejects.toThrow(
      `nearest restorable times: ${times.join(' and ')}`,
    )
    await expect(repository.catalog('0'.repeat(32))).rejects.toMatchObject({ code: 'WRONG_CLUSTER' })
  })
})

describe('continuous backup', () => {
  const SHORT_HISTORY = { limits: { historyRetentionMs: 20_000, readPinMs: 1_000 } }

  /**
   * Runs three rounds of continuous backup while writing to both ranges, and returns the kinds of the resulting
   * backups. `between` is called with the number of the round that has just finished.
   */
  async function runThreeRounds(
    fixture: Awaited<ReturnType<typeof startCluster>>,
    intervalMs: number,
    between = (_: number) => {},
  ) {
    const { cluster, db, backups, kinds, check } = fixture
    const stop = new AbortController()
    let rounds = 0
    const write = async () => {
      while (!stop.signal.aborted) await Promise.all([db.put('a', 1), db.put('z', 1), sleep(cluster, 1_000)])
    }
    const follow = () =>
      backups.backup(stop.signal).follow(intervalMs, () => (++rounds < 3 ? between(rounds) : stop.abort()))
    await cluster.run(() => Promise.all([follow(), write()]), 600_000)
    await check()
    return kinds()
  }

  it('leaves no gap after a snapshot that took longer than the history retention', async () => {
    const fixture = await startCluster(SHORT_HISTORY)
    const { store } = fixture.backups
    const write = store.write.bind(store)
    let wasDelayed = false
    store.write = (folder, name, bytes) => {
      const isFullManifest = folder === 'manifests' && name.includes('-full-')
      wasDelayed ||= isFullManifest
      return sleep(fixture.cluster, isFullManifest ? 30_000 : 0).then(() => write(folder, name, bytes))
    }
    expect(await runThreeRounds(fixture, 10_000)).toEqual(['full', 'changes', 'changes'])
    expect(wasDelayed).toBe(true)
  })

  it('with a long interval leaves no gap if one round fails', async () => {
    const fixture = await startCluster({ limits: { historyRetentionMs: 60_000, readPinMs: 1_000 } })
    const { store } = fixture.backups
    const fail = () => {
      store.operationsLeft = 0
      void sleep(fixture.cluster, 41_000).then(() => (store.operationsLeft = Number.POSITIVE_INFINITY))
    }
    expect(await runThreeRounds(fixture, 40_000, (round) => void (round === 1 && fail()))).toEqual([
      'full',
      'changes',
      'changes',
    ])
  })

  it('starts over with a full backup if the earlier backups are deleted', async () => {
    const fixture = await startCluster()
    expect(
      await runThreeRounds(fixture, 500, (round) => void (round === 1 && fixture.backups.store.files.clear())),
    ).toEqual(['full', 'changes'])
  })

  it('covers the time during which it was stopped, even if a snapshot was taken meanwhile', async () => {
    const { backups, put, snapshot, follow, check } = await startCluster()
    for (const step of [follow, follow, snapshot, follow]) await put(1, 'a').then<unknown>(() => step())
    expect((await backups.store.snapshotRepository().catalog()).restorable).toHaveLength(1)
    await check()
  })

  it('falls back to a snapshot if the only copy of some changes is corrupt', async () => {
    const { backups, put, follow, kinds } = await startCluster()
    await follow()
    await put(1, 'a')
    const changesPage = backups.core.changesPage.bind(backups.core)
    backups.core.changesPage = (body, call) =>
      body.bytesMax === 0
        ? changesPage(body, call)
        : Promise.reject(new HoldfastError('DATA_LOSS', 'changes of range 2 are corrupt'))
    await follow()
    expect(await kinds()).toEqual(['full', 'incremental'])
  })
})

describe('a restored cluster', () => {
  it('can split, replace a lost disk, garbage-collect the restored history, and be backed up again', async () => {
    const { cluster, db, backups, put, follow } = await startCluster()
    await put(1, ...numberedKeys('a', 9), 'z')
    await follow()
    await put(2, 'a1', 'z')
    await cluster.run(() => db.delete('a2'))
    await follow()
    const limits = { historyRetentionMs: 2_000, readPinMs: 1_000, sessionRetentionMs: 5_000 }
    const restored = await startRestoredCluster(cluster, backups, { version: null, seed: 2, limits })
    const restoredDb = restored.client()
    restored.wipe(2)
    await restored.run(() => restoredDb.cluster.split('a5', { timeout: 20_000 }))
    await restored.run(() => restored.rejoin(2))
    expect(await restored.runWhile(() => restored.whyNotRecovered !== null || !restored.isCaughtUp, 60_000)).toBe(true)
    await restored.runWhile(() => restored.uncollectedGarbage !== null, 60_000)
    await restored.checkStored()
    expect(restored.uncollectedGarbage).toBeNull()
    const secondBackups = new BackupWorkload(restored, new SeededRandom(3))
    const { ranges } = (await restored.run(() => secondBackups.backup().snapshot())).manifest
    expect(ranges.map(({ rows }) => rows)).toEqual([3, 5, 1])
    await checkRestores(restored, secondBackups, new SeededRandom(4))
    expect(restored.violations).toEqual([])
  })

  it('is rebuilt from changes alone once the manifest of a corrupt snapshot is deleted', async () => {
    const { backups, put, snapshot, follow, check } = await startCluster()
    for (const step of [follow, follow, () => snapshot(true), snapshot, follow])
      await put(1, 'a').then<unknown>(() => step())
    const { files } = backups.store
    const { backups: stored, newest } = await backups.store.snapshotRepository().catalog()
    for (const backup of stored.slice(2, 4)) files.delete(`manifests/${backupId(backup)}.json`)
    expect((await planRestore(backups.store.snapshotRepository(), null)).version).toBe(newest)
    await check()
  })
})

function sleep({ scheduler }: SimCluster, ms: number): Promise<void> {
  return new Promise((resolve) => scheduler.schedule(ms, resolve, true))
}

describe('an app', () => {
  it('is restored with its timers, tasks and consumers, and stays paused until an operator resumes it', async () => {
    const done: unknown[] = []
    let isRestored = false
    const slow = task('slow', () => (isRestored ? done.push('task') : new Promise<number>(() => {})))
    const flow = graph('flow', (w) => w.run(slow))
    const notes = consumer(
      'notes',
      { partitions: 1, source: List },
      (batch) => void done.push(...batch.map(({ events }) => events[0]![1])),
    )
    const { cluster, db, backups, snapshot } = await startCluster()
    const hosts = new SimHosts(cluster)
    await cluster.run(async () => {
      const app = await hosts.add('host', { name: 'test', modules: [List, flow, slow] })
      const reader = await hosts.add('host', { name: 'test', modules: [notes] })
      await app.entity(List, 'a').add('consumed')
      await sleep(cluster, 2_000)
      reader.crash()
      await Promise.all([app.entity(List, 'a').add('pending'), app.entity(List, 'b').ring('bell', 9_000)])
      await Promise.all([app.start(flow, undefined, { id: 'r' }), db.put(keys.hosts('no app', 'mine'), 1)])
    })
    await snapshot()
    expect(done.splice(0)).toEqual(['consumed'])

    isRestored = true
    const restored = await startRestoredCluster(cluster, backups, { version: null, seed: 2 })
    const [restoredHosts, restoredDb] = [new SimHosts(restored), restored.client()]
    const open = () => restoredHosts.add('host', { name: 'test', modules: [List, flow, slow, notes] })
    await restored.run(async () => {
      expect([
        (await readAppRegistry(restoredDb, 'test')).hosts.size,
        await restoredDb.get(keys.hosts('no app', 'mine')),
      ]).toEqual([0, 1])
      const app = await open()
      await sleep(restored, 5_000)
      expect(done).toEqual([])
      await resumeApp({ db: restoredDb, clock: app.process.clock, app: 'test' })
      await app.getRun(flow, 'r').result()
      await sleep(restored, 15_000)
      expect(done.map(String).sort()).toEqual([
        ...(await app.entity(List, 'b').query('items')).map(String),
        'pending',
        'task',
      ])
      await restoredHosts.check(restoredDb)
    })
    expect([done.length, restored.violations]).toEqual([3, []])
  })

  it('commits the sending, delivery and acknowledgement of a message at increasing versions, despite clock skew', async () => {
    const shardKeys = upTo(SHARDS).map((n) => encodeKey(keys.shardRecord({ app: 'test', type: 'list', number: n - 1 })))
    const { cluster } = await startCluster({ splitAt: shardKeys })
    const hosts = new SimHosts(cluster)
    const { core } = cluster.clientCore()
    const ids = shardKeys.map(
      (_, shard) =>
        upTo(99)
          .map(String)
          .find((id) => shardNumber(id, SHARDS) === shard)!,
    )
    const commitOf = (id: string, back: number) => {
      const key = encodeKey(keys.entity({ shard: { app: 'test', type: 'list', number: shardNumber(id, SHARDS) }, id }))
      const versions = cluster.records
        .keysWithPrefix(key)
        .flatMap((each) => cluster.records.recordsOf(each).map(({ version }) => version))
      return [...new Set(versions)].sort().at(-back)!
    }
    await cluster.run(async () => {
      for (const _ of upTo(3)) await hosts.add('host', { name: 'test', modules: [List] })
      const app = await hosts.add('caller', { name: 'test' })
      for (const [from, to] of ids.flatMap((a) => ids.flatMap((b) => (a === b ? [] : [[a, b] as const])))) {
        for (const ahead of [from, to]) {
          await sleep(cluster, 2_000)
          core.see(versionAt(EPOCH_MS + Math.floor(cluster.nowMs) + 1_000))
          await core.get([shardKeys[ids.indexOf(ahead)]!], { weak: { kind: 'follower' } })
          await app.entity(List, from).tell(to, 'add', [1])
          await sleep(cluster, 500)
          const order = [commitOf(from, 2), commitOf(to, 1), commitOf(from, 1)]
          expect(order).toEqual(order.toSorted())
        }
      }
    }, 600_000)
  })
})
