import fc from 'fast-check'
import { expect, it } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { RANGE_VERSION } from '../../../src/common/base/range-version.js'
import { RangeStateMachine } from '../../../src/store/kv/state-machine.js'
import type { ChangeLogRecord, Lineage } from '../../../src/store/kv/types.js'
import { placeholderBookkeeping } from '../../../src/store/replicas/factory.js'
import { restoreAllSessions } from '../../../src/store/replicas/state/sessions-restore.js'
import type { StateStore } from '../../../src/store/storage/types.js'
import { previous } from '../../support/change-log.js'

const step = fc.record({
  range: fc.nat(),
  act: fc.constantFrom('write', 'write', 'write', 'split', 'split', 'threshold', 'checkpoint', 'corrupt'),
  session: fc.constantFrom('a', 'b'),
  back: fc.nat(8),
})

/** Builds a history of writes and splits. Each range is left at its checkpoint, and some records are corrupt. */
function historyOf(steps: readonly (typeof step extends fc.Arbitrary<infer Step> ? Step : never)[]) {
  const first = { range: 2 as RangeId, lineage: null as Lineage | null, clock: 0, threshold: 0, isFixed: false }
  const ranges = [first]
  const records: (ChangeLogRecord & { range: RangeId; isCorrupt: boolean })[] = []
  const lowest = { a: 0, b: 0 }
  for (const [at, { range: pick, act, session, back }] of steps.entries()) {
    const [own, version] = [ranges[pick % ranges.length]!, (at + 1) as Version]
    const { range } = own
    lowest[session] = Math.max(lowest[session], version - back)
    const origin = { session, sequence: version, lowestPending: lowest[session], firstSent: at }
    const outcomes = [{ origin, outcome: { kind: 'written', version, results: [] } }] as never
    records.push({
      range,
      timestamp: version,
      outcomes,
      previous,
      changes: [],
      isCorrupt: act === 'corrupt' && back < 2,
    })
    if (!own.isFixed) own.clock = version
    if (!own.isFixed && act === 'threshold') own.threshold = Math.max(own.threshold, version - back)
    own.isFixed ||= act === 'checkpoint'
    const lineage = { range, to: version, before: own.lineage }
    if (act === 'split') ranges.push({ ...own, range: (at + 3) as RangeId, lineage, clock: version, isFixed: false })
  }
  return { ranges, records }
}

it('restoring ranges together gives the same sessions as restoring each alone, with any corruption', () =>
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60, size: 'max' }), fc.infiniteStream(fc.nat()), (steps, draws) => {
      const { ranges, records } = historyOf(steps)
      const reads: (() => void)[] = []
      const forEachChangeLogRecord: StateStore['forEachChangeLogRecord'] = ({ range, from, to }, each, done) =>
        void reads.push(() => {
          for (const record of records) {
            if (record.range !== range || record.timestamp <= from || record.timestamp > to) continue
            if (record.isCorrupt) return done(false)
            each(record)
          }
          done(true)
        })
      const restore = (some: typeof ranges) => {
        const machines = some.map(({ range, lineage, clock, threshold }) => {
          const bookkeeping = { ...placeholderBookkeeping(range), lineage, clock, expiryThreshold: threshold }
          return new RangeStateMachine(range, bookkeeping as never, { limits, rangeVersion: RANGE_VERSION } as never)
        })
        const results: unknown[] = []
        restoreAllSessions({ forEachChangeLogRecord }, machines, (incomplete) => {
          results.push(...machines.map((machine) => [incomplete.has(machine), machine.sessions.dump()]))
        })
        while (reads.length > 0) reads.splice(draws.next().value % reads.length, 1)[0]!()
        return results
      }
      const here = ranges.filter(() => draws.next().value % 4 > 0)
      const together = restore(here)
      expect(together).toHaveLength(here.length)
      expect(together).toEqual(here.flatMap((range) => restore([range])))
    }),
    { numRuns: 300 },
  ))
