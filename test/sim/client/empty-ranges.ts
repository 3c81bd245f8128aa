import { encodeKey } from '../../../src/client/data/keys.js'
import { limits } from '../../../src/common/base/limits.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

export const keyAt = (index: number): string => `job/${10_000 + index}`

/** Starts a node on which each of the keys `keyAt(1)` to `keyAt(ranges - 1)` begins a range. */
export async function startEmptyRanges(ranges: number): Promise<SimCluster> {
  const splitAt = Array.from({ length: ranges - 1 }, (_, index) => encodeKey(keyAt(index + 1)))
  const { coldReadsInFlightMax, writeBufferBytesMax, tailBytesMax, readPinMs, walSegmentBytes } = limits
  const cluster = new SimCluster({
    seed: 'empty ranges',
    nodes: 1,
    splitAt,
    limits: { coldReadsInFlightMax, writeBufferBytesMax, tailBytesMax, readPinMs, walSegmentBytes },
  })
  await cluster.start()
  await cluster.runFor(1_000)
  return cluster
}
