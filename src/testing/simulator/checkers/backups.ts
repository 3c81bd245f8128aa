import type { Repository } from '../../../server/backup/repository.js'
import { recordsOf } from '../../../server/backup/restore.js'
import type { Key, Version } from '../../../common/base/ids.js'
import { DATA_SPAN } from '../../../common/base/keyspace.js'
import type { StateRecord } from '../../../store/kv/types.js'
import type { SeededRandom } from '../world/random.js'
import { isSameRecord, type RecordsModel } from './records.js'

const MOMENTS_CHECKED = 12

/**
 * Verifies that all backups are intact, and that a sample of the points in time that they cover match the cluster's
 * data at those times. Returns the sampled versions.
 */
export async function checkBackups(
  repository: Repository,
  model: RecordsModel,
  { random, report }: { random: SeededRandom; report(violation: string): void },
): Promise<readonly Version[]> {
  for (const problem of (await repository.verify()).problems) report(problem)
  const catalog = await repository.catalog()
  const written = model.history.flatMap(({ record: { version } }) => [version, (version - 1) as Version])
  const drawn = (versions: readonly Version[]) => {
    const covered = versions.filter((version) => catalog.covers(version))
    return covered.length === 0 ? [] : Array.from({ length: MOMENTS_CHECKED / 2 }, () => random.pick(covered))
  }
  const moments = [...new Set([catalog.newest!, ...drawn(catalog.layers.map(({ to }) => to)), ...drawn(written)])]
  for (const version of moments) {
    const newest = new Map<Key, StateRecord>()
    for await (const records of recordsOf(repository, catalog.plan(version), [DATA_SPAN])) {
      for (const record of records)
        if (record.version > (newest.get(record.key)?.version ?? 0)) newest.set(record.key, record)
    }
    const difference = differenceOf(newest, model.visible(DATA_SPAN, version))
    if (difference !== null) report(`the backup as of ${version} ${difference}`)
  }
  return moments
}

/**
 * Describes the first difference between two sets of records, or returns null if they are equal. A tombstone counts as
 * absent.
 */
export function differenceOf(
  found: ReadonlyMap<Key, StateRecord>,
  expected: ReadonlyMap<Key, StateRecord>,
): string | null {
  for (const key of new Set([...found.keys(), ...expected.keys()])) {
    const [is, should] = [found.get(key), expected.get(key)].map((record) => (record?.value ? record : undefined))
    if (is?.version === should?.version && (is === undefined || isSameRecord(is, should!))) continue
    return `has ${JSON.stringify(key)} at version ${is?.version ?? 'none'}; the cluster had ${should?.version ?? 'none'}`
  }
  return null
}
