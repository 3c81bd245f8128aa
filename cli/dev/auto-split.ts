import type { Holdfast } from '../../src/client/index.js'
import { RANGE_BY_RANGE } from '../../src/common/base/range-by-range.js'
import { KeySample } from '../data/sampling.js'

const META_RANGES = 1
/** With fewer keys per range a sample does not predict where future keys will be. */
const KEYS_PER_RANGE_MIN = 50
const KEYS_READ_MAX = 20_000

/**
 * Implements `dev --ranges N`. An empty cluster has no keys to choose split keys from, and dividing the byte space
 * evenly would leave all data in one range. So the caller repeats this until there are enough keys. Returns the number
 * of splits, or null if there are too few keys so far.
 */
export async function splitByData(db: Holdfast, ranges: number): Promise<number | null> {
  const existing = (await db.cluster.ranges()).length - META_RANGES
  if (existing >= ranges) return 0
  const sample = new KeySample()
  let keys = 0
  for (const keyType of ['raw', 'tuple'] as const) {
    for await (const { key } of db.scan({
      includeInternal: true,
      keyType,
      keysOnly: true,
      limit: KEYS_READ_MAX,
      ...RANGE_BY_RANGE,
    })) {
      sample.add(key)
      keys += 1
    }
  }
  if (keys < ranges * KEYS_PER_RANGE_MIN) return null
  const splitKeys = sample.splitKeys(ranges).slice(0, ranges - existing)
  for (const splitKey of splitKeys) await db.cluster.split(splitKey)
  return splitKeys.length
}
