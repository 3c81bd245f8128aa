import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import type { RangeId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { RANGE_VERSION } from '../../../src/common/base/range-version.js'
import { RangeStateMachine } from '../../../src/store/kv/state-machine.js'
import type { ChangeLogRecord, Lineage } from '../../../src/store/kv/types.js'
import { sessionChangeLog } from '../../../src/store/replicas/base/state/slices.js'
import { placeholderBookkeeping } from '../../../src/store/replicas/node/state/factory.js'
import { restoreAllSessions } from '../../../src/store/replicas/node/state/sessions-restore.js'
import type { StateStore } from '../../../src/store/storage/types.js'

const step = fc.record({
  range: fc.nat(),
  act: fc.constantFrom('write', 'write', 'write', 'split', 'split', 'threshold', 'checkpoint', 'corrupt'),
  session: fc.constantFrom('a', 'b'),
  back: fc.nat(8),
})

/** Builds a history of writes and splits. Each range is left at its checkpoint, and some records are corrupt or missing. */
function historyOf(steps: readonly (typeof step extends fc.Arbitrary<infer Step> ? Step : never)[]) {
  const first = {
    range: 2 as RangeId,
    lineage: null as Lineage | null,
    clock: 0,
    head: 0,
    threshold: 0,
    isFixed: false,
  }
  const ranges = [first]
  const records: (ChangeLogRecord & { range: RangeId; isCorrupt: boolean; isMissing: boolean })[] = []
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
      previous: { version: own.head as Version, digest: 0 },
      changes: [],
      isCorrupt: act === 'corrupt' && back < 2,
      isMissing: act === 'corrupt' && back > 5,
    })
    own.head = version
    if (!own.isFixed) own.clock = version
    if (!own.isFixed && act === 'threshold') own.threshold = Math.max(own.threshold, version - back)
    own.isFixed ||= act === 'checkpoint'
    const lineage = { range, to: version, before: own.lineage }
    if (act === 'split') ranges.push({ ...own, range: (at + 3) as RangeId, lineage, clock: version, isFixed: false })
  }
  return { ranges, records }
}

it('restoring ranges together gives the same sessions as restoring each alone, and detects corrupt and missing records', () =>
  fc.assert(
    fc.property(
      fc.array(step, { maxLength: 60, size: 'max' }),
      fc.iterator(fc.nat(), { minLength: Number.POSITIVE_INFINITY }),
      (steps, draws) => {
        const { ranges, records } = historyOf(steps)
        const reads: (() => void)[] = []
        const forEachChangeLogRecord: StateStore['forEachChangeLogRecord'] = ({ range, from, to }, each, done) =>
          void reads.push(() => {
            for (const record of records) {
              if (record.range !== range || record.timestamp <= from || record.timestamp > to) continue
              if (record.isCorrupt) return done(false)
              if (!record.isMissing) each(record)
            }
            done(true)
          })
        const readChangeLog: StateStore['readChangeLog'] = ({ range, to, mustExist }, done) => {
          expect(records[to - 1]).toMatchObject({ range, isMissing: true })
          expect(mustExist?.()).toBe(true)
          reads.push(() => done(null, false))
        }
        const isDamaged = ({ bookkeeping }: RangeStateMachine) =>
          sessionChangeLog(bookkeeping).some(({ range, from, to }) =>
            records.slice(from, to).some((record) => record.range === range && (record.isCorrupt || record.isMissing)),
          )
        const restore = (some: typeof ranges) => {
          const machines = some.map(({ range, lineage, clock, threshold }) => {
            const bookkeeping = {
              ...placeholderBookkeeping(range),
              lineage,
              clock,
              lastLogged: clock,
              expiryThreshold: threshold,
            }
            return new RangeStateMachine(range, bookkeeping as never, { limits, rangeVersion: RANGE_VERSION } as never)
          })
          const results: unknown[] = []
          restoreAllSessions({ forEachChangeLogRecord, readChangeLog }, machines, (incomplete) => {
            expect(machines.map((machine) => incomplete.has(machine))).toEqual(machines.map(isDamaged))
            results.push(...machines.map((machine) => [incomplete.has(machine), machine.sessions.dump()]))
          })
          while (reads.length > 0) reads.splice(draws.next().value! % reads.length, 1)[0]!()
          return results
        }
        const here = ranges.filter(() => draws.next().value! % 4 > 0)
        const together = restore(here)
        expect(together).toHaveLength(here.length)
        expect(together).toEqual(here.flatMap((range) => restore([range])))
      },
    ),
    { numRuns: 300 },
  ))
