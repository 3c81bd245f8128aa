import { planRestore, restoreReplicas } from '../../server/backup/restore.js'
import type { Version } from '../../common/base/ids.js'
import { DATA_SPAN } from '../../common/base/keyspace.js'
import { readRecord } from '../../store/storage/state/read-record.js'
import { checkBackups, differenceOf } from './checkers/backups.js'
import { SimCluster } from './cluster.js'
import type { SimClusterOptions } from './cluster-options.js'
import type { Backups } from './workload/backups.js'
import type { SeededRandom } from './world/random.js'

/** Starts a new cluster from a backup of `original`, at the time at which that is now. It has a time of its own from then on. */
export async function restoredCluster(
  original: SimCluster,
  { store }: Backups,
  { version, ...options }: { version: Version | null } & Pick<SimClusterOptions, 'seed' | 'limits'>,
): Promise<SimCluster> {
  const repository = store.frozen()
  const plan = await planRestore(repository, version === null ? null : { version })
  const cluster = new SimCluster({ ...options, splitAt: plan.picture.ranges.slice(1).map(({ start }) => start) })
  await cluster.runFor(original.nowMs)
  // The simulated state database does not expect that promises wait for it.
  const settling =
    <Args extends unknown[]>(done: (...args: Args) => void) =>
    (...args: Args) => {
      cluster.scheduler.settle()
      done(...args)
    }
  await cluster.start((target) =>
    restoreReplicas(repository, plan, {
      ...target,
      db: {
        range: (bounds, done) => target.db.range(bounds, settling(done)),
        sync: (done) => target.db.sync(settling(done)),
        batch(puts, done) {
          cluster.records.restored(puts.map(readRecord))
          target.db.batch(puts, settling(done))
        },
      },
    }),
  )
  return cluster
}

/** Checks the backups of a run. Then one moment becomes a cluster, whose replicas must have what the original had. */
export async function checkRestores(original: SimCluster, backups: Backups, random: SeededRandom): Promise<void> {
  const report = (violation: string) => original.report(violation)
  const version = random.pick(await checkBackups(backups.store.frozen(), original.records, { random, report }))
  const restored = await restoredCluster(original, backups, { version, seed: random.id() })
  await restored.runWhile(() => !restored.isQuiet, 10_000)
  await restored.checkStored()
  const difference = differenceOf(
    restored.records.visible(DATA_SPAN, version),
    original.records.visible(DATA_SPAN, version),
  )
  for (const problem of [...restored.violations, difference ?? []].flat())
    report(`restored as of ${version}: ${problem}`)
}
