import { expect } from 'vitest'
import { SimCluster, type SimClusterOptions } from '../../../src/testing/simulator/cluster.js'
import { rawKey } from '../../../src/testing/simulator/workload/registers.js'
import { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import { upTo } from '../../app/runtime/entities/fixtures.js'
import { BackupWorkload } from '../store/backups.js'
import { checkRestores } from '../store/restore.js'

export async function startCluster(options: Partial<SimClusterOptions> = {}) {
  const cluster = new SimCluster({ seed: 'backup', splitAt: [rawKey('m')], ...options })
  await cluster.start()
  const db = cluster.client()
  const backups = new BackupWorkload(cluster, new SeededRandom(1))
  const put = (value: unknown, ...names: string[]) =>
    cluster.run(() => Promise.all(names.map((name) => db.put(name, value))))
  const snapshot = (isFull = false) => cluster.run(() => backups.backup().snapshot({ isFull }), 600_000)
  const check = async () => {
    await checkRestores(cluster, backups, new SeededRandom(2))
    expect(cluster.violations).toEqual([])
  }
  /** Runs one round of continuous backup. It writes a backup of the changes, or a snapshot if they are unavailable. */
  const follow = () => {
    const stop = new AbortController()
    return cluster.run(() => backups.backup(stop.signal).follow(1, () => stop.abort()))
  }
  const kinds = async () => (await backups.store.snapshotRepository().catalog()).backups.map(({ kind }) => kind)
  return { cluster, db, backups, put, snapshot, follow, kinds, check }
}

export const numberedKeys = (prefix: string, count: number) => upTo(count).map((n) => `${prefix}${n}`)
