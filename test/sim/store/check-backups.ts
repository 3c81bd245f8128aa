import type { Key, Version } from '../../../src/common/base/ids.js'
import { DATA_SPAN } from '../../../src/common/base/keyspace.js'
import type { BackupRepository } from '../../../src/server/backup/repository.js'
import { recordsOf } from '../../../src/server/backup/restore.js'
import type { StateRecord } from '../../../src/store/kv/types.js'
import { isSameRecord, type RecordsModel } from '../../../src/testing/simulator/checkers/records.js'
import type { SeededRandom } from '../../../src/testing/simulator/world/random.js'

const VERSIONS_SAMPLED = 12

/**
 * Verifies that all backups are intact, and that a sample of the points in time that they cover match the cluster's
 * data at those times. Returns the sampled versions.
 */
export async function checkBackups(
  repository: BackupRepository,
  model: RecordsModel,
  { random, report }: { random: SeededRandom; report(violation: string): void },
): Promise<readonly Version[]> {
  for (const problem of (await repository.verify()).problems) report(problem)
  const catalog = await repository.catalog()
  // Restores are most likely to be wrong exactly at a write, or just before it.
  const written = model.history.flatMap(({ record: { version } }) => [version, (version - 1) as Version])
  const sample = (versions: readonly Version[]) => {
    const covered = versions.filter((version) => catalog.covers(version))
    return covered.length === 0 ? [] : Array.from({ length: VERSIONS_SAMPLED / 2 }, () => random.pick(covered))
  }
  const sampled = [...new Set([catalog.newest!, ...sample(catalog.backups.map(({ to }) => to)), ...sample(written)])]
  for (const version of sampled) {
    const newest = new Map<Key, StateRecord>()
    for await (const records of recordsOf(repository, catalog.plan(version), [DATA_SPAN])) {
      for (const record of records)
        if (record.version > (newest.get(record.key)?.version ?? 0)) newest.set(record.key, record)
    }
    const difference = describeDifference(newest, model.visible(DATA_SPAN, version))
    if (difference !== null) report(`the backup as of ${version} ${difference}`)
  }
  return sampled
}

/**
 * Describes the first difference between two sets of records, or returns null if they are equal. A tombstone counts as
 * absent.
 */
export function describeDifference(
  found: ReadonlyMap<Key, StateRecord>,
  expected: ReadonlyMap<Key, StateRecord>,
): string | null {
  for (const key of new Set([...found.keys(), ...expected.keys()])) {
    const [actual, wanted] = [found.get(key), expected.get(key)].map((record) => (record?.value ? record : undefined))
    if (actual?.version === wanted?.version && (actual === undefined || isSameRecord(actual, wanted!))) continue
    return `has ${JSON.stringify(key)} at version ${actual?.version ?? 'none'}; the cluster had ${wanted?.version ?? 'none'}`
  }
  return null
}
