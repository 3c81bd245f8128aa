import { expect, it } from 'vitest'
import type { IncarnationId, RangeId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { silentLogger } from '../../../src/common/base/ports.js'
import type { Lineage } from '../../../src/store/kv/types.js'
import { StateRepair, type StateRepairDeps } from '../../../src/store/replicas/background/repair/state-repair.js'
import { slicesNeededBy } from '../../../src/store/replicas/node/state/needed-slices.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'
import { v } from './requests.js'

/** Each range was split from the one before. */
function chain(count: number): readonly Replica[] {
  let lineage: Lineage | null = null
  return Array.from({ length: count }, (_, at) => {
    const range = (at + 2) as RangeId
    const threshold = v(10 - at)
    const bookkeeping = {
      descriptor: { range },
      clock: v(99),
      expiryThreshold: threshold,
      gcThreshold: threshold,
      lineage,
    }
    lineage = { range, to: v(20 + at), before: lineage }
    const rest = {
      referencedStorages: [],
      readableStorages: [],
      durable: null,
      isRepairable: true,
      isCheckpointed: false,
    }
    return { range, machine: { bookkeeping }, ...rest } as unknown as Replica
  })
}

it("overlapping slices of a common ancestor's change log are merged", () => {
  expect(slicesNeededBy(chain(3))).toEqual([
    { kind: 'changeLog', range: 2, from: 7, to: 99 },
    { kind: 'changeLog', range: 3, from: 20, to: 99 },
    { kind: 'changeLog', range: 4, from: 21, to: 99 },
  ])
  const [first, , third] = chain(3)
  const { bookkeeping } = first!.machine
  const late = { ...first!, machine: { bookkeeping: { ...bookkeeping, expiryThreshold: v(50), gcThreshold: v(50) } } }
  expect(
    slicesNeededBy([third!, late as unknown as Replica]).filter((slice) => 'range' in slice && slice.range === 2),
  ).toEqual([
    { kind: 'changeLog', range: 2, from: 7, to: 20 },
    { kind: 'changeLog', range: 2, from: 49, to: 99 },
  ])
})

it('queued repairs skip the scan of all replicas', () => {
  const replicas = chain(20)
  let compared = 0
  const finalizer = { requiresSnapshot: () => ++compared < 0 }
  const deps = { limits, finalizer, replicas: new Map(replicas.map((each) => [each.range, each])) }
  const rest = { incarnation: 1 as IncarnationId, monotonicMs: () => 0, logger: silentLogger }
  const repair = new StateRepair({ ...deps, ...rest } as unknown as StateRepairDeps)
  for (const replica of replicas) repair.watch(replica)
  repair.poll()
  expect(compared).toBe(limits.repairsMax)
})
