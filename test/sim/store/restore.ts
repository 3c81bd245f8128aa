import type { Version } from '../../../src/common/base/ids.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import { planRestore, restoreReplicas } from '../../../src/server/backup/restore.js'
import { readRecord } from '../../../src/store/storage/state/read-record.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import type { SimClusterOptions } from '../../../src/testing/simulator/cluster-options.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'
import type { BackupWorkload } from './backups.js'
import { checkBackups, describeDifference } from './check-backups.js'

/**
 * Starts a new cluster from a backup of `original`. Its virtual time starts at the original's current time, and
 * advances independently.
 */
export async function startRestoredCluster(
  original: SimCluster,
  { store }: BackupWorkload,
  {
    version,
    ...options
  }: { version: Version | null } & Pick<SimClusterOptions, 'seed' | 'limits' | 'nodes' | 'replicas'>,
): Promise<SimCluster> {
  const repository = store.snapshotRepository()
  const plan = await planRestore(repository, version === null ? null : { version })
  const cluster = new SimCluster({ ...options, splitAt: plan.snapshot.ranges.slice(1).map(({ start }) => start) })
  await cluster.runFor(original.nowMs)
  // The restore code wraps these database callbacks in promises. The scheduler must be told to run their continuations
  // before it advances virtual time, because it does not do so for database events by default.
  const withFlush =
    <Args extends unknown[]>(done: (...args: Args) => void) =>
    (...args: Args) => {
      cluster.scheduler.requestMicrotaskFlush()
      done(...args)
    }
  await cluster.start((target) =>
    restoreReplicas(repository, plan, {
      ...target,
      db: {
        range: (bounds, done) => target.db.range(bounds, withFlush(done)),
        sync: (done) => target.db.sync(withFlush(done)),
        batch(puts, done) {
          cluster.records.addRestored(puts.map(readRecord))
          target.db.batch(puts, withFlush(done))
        },
      },
    }),
  )
  return cluster
}

/**
 * Checks the backups of a run. Then restores a random point in time into a new cluster, which must contain what the
 * original contained at that time.
 */
export async function checkRestores(
  original: SimCluster,
  backups: BackupWorkload,
  random: SeededRandom,
): Promise<void> {
  const report = (violation: string) => original.report(violation)
  const version = random.pick(
    await checkBackups(backups.store.snapshotRepository(), original.records, { random, report }),
  )
  const restored = await startRestoredCluster(original, backups, { version, seed: random.id() })
  await restored.runWhile(() => !restored.isCaughtUp, 10_000)
  await restored.checkStored()
  const difference = describeDifference(
    restored.records.visible(DATA_SPAN, version),
    original.records.visible(DATA_SPAN, version),
  )
  for (const problem of [...restored.violations, difference ?? []].flat())
    report(`restored as of ${version}: ${problem}`)
}
