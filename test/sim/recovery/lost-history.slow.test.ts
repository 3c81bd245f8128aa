import { describe, expect, it, vi } from 'vitest'
import type { ChangeBatch, WatchOptions } from '../../../src/client/types.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { BackupWorkload } from '../store/backups.js'
import { startRestoredCluster } from '../store/restore.js'

/** Starts a cluster with the keys a and b. `copyDisks` returns a function that puts the copies back. */
async function startCluster(nodes: number) {
  const cluster = new SimCluster({ seed: 'lost history', nodes })
  await cluster.start()
  const db = cluster.client()
  const put = (key: string, value: number) => cluster.run(() => db.put(key, value))
  await put('a', 1)
  await put('b', 1)
  const restartAll = () => {
    for (const { id } of cluster.nodes) cluster.restart(id)
  }
  const copyDisks = () => {
    for (const { id } of cluster.nodes) cluster.crash(id)
    const copies = cluster.nodes.map(({ disk }) => disk.copy())
    restartAll()
    return () => {
      cluster.rollBackAll(copies)
      restartAll()
    }
  }
  const change = () => cluster.run(() => db.batch([{ put: 'a', value: 2 }, { delete: 'b' }]))
  const watch = (options: WatchOptions = {}) => {
    const batches = db.watch(options)[Symbol.asyncIterator]()
    return () => cluster.run(async () => (await batches.next()).value as ChangeBatch)
  }
  const backups = new BackupWorkload(cluster, new SeededRandom(1))
  const follow = () => {
    const stop = new AbortController()
    return cluster.run(() => backups.backup(stop.signal).follow(1, () => stop.abort()))
  }
  const snapshot = () => cluster.run(() => backups.backup().snapshot())
  const restoreNewest = async () => {
    const restored = await startRestoredCluster(cluster, backups, { version: null, seed: 2 })
    return restored.run(() => restored.client().getMany(['a', 'b', 'c']))
  }
  return { cluster, put, copyDisks, change, watch, backups, follow, snapshot, restoreNewest }
}

const LOST = { code: 'DATA_LOSS', message: expect.stringContaining('has lost writes') }

describe.each([1, 3])('after the disks of all %i nodes are replaced by older copies', (nodes) => {
  it('watchers that saw lost writes fail, and older cursors still work', async () => {
    const { put, copyDisks, change, watch } = await startCluster(nodes)
    const rollBack = copyDisks()
    const running = watch()
    const before = await running()
    await change()
    const after = await running()
    const inSnapshot = await watch({ from: { snapshot: true }, batch: { maxSize: 1 } })()
    rollBack()
    await expect(running()).rejects.toMatchObject(LOST)
    await put('c', 1)
    for (const { cursor } of [after, inSnapshot]) {
      const resumed = watch({ from: cursor })
      await expect(resumed().then(resumed)).rejects.toMatchObject(LOST)
    }
    const valid = watch({ from: before.cursor })
    expect((await valid().then(valid)).changes).toMatchObject([{ key: 'c' }])
  })

  it.each([
    ['follow', 'follow'],
    ['follow', 'snapshot'],
    ['snapshot', 'follow'],
    ['snapshot', 'snapshot'],
  ] as const)('lost writes that %s has backed up are not restored after the next %s', async (before, after) => {
    const fixture = await startCluster(nodes)
    const rollBack = fixture.copyDisks()
    await fixture.follow().then(fixture.follow)
    await fixture.change()
    await fixture[before]()
    rollBack()
    await fixture.put('c', 1)
    await fixture[after]()
    expect(await fixture.restoreNewest()).toEqual([1, 1, 1])
  })

  it('a snapshot that was in progress fails', async () => {
    const { copyDisks, change, backups, snapshot } = await startCluster(nodes)
    const rollBack = copyDisks()
    await change()
    vi.spyOn(backups.store, 'write').mockImplementationOnce(async () => rollBack())
    await expect(snapshot()).rejects.toThrow('lost writes during the backup')
  })
})
