import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import type { Version } from '../../../src/common/base/ids.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import { type SessionDump, SessionTable } from '../../../src/store/kv/sessions.js'
import type { Outcome } from '../../../src/store/kv/types.js'
import { times } from '../../support/property.js'
import { origin, v } from './helpers.js'

type Recorded = { readonly origin: RequestOrigin; readonly outcome: Outcome & { readonly version: Version } }

/** A reference model that keeps all outcomes, and answers from those at or above the threshold. */
class ModelTable {
  readonly recorded: Recorded[] = []
  threshold = v(0)

  kept(session: string): Recorded[] {
    return this.recorded.filter((each) => each.origin.session === session && each.outcome.version >= this.threshold)
  }

  lowestPending(session: string): number {
    return Math.max(0, ...this.kept(session).map((each) => each.origin.lowestPending))
  }

  lookup({ session, sequence }: RequestOrigin): Outcome | null {
    if (sequence < this.lowestPending(session)) return null
    return this.kept(session).find((each) => each.origin.sequence === sequence)?.outcome ?? null
  }

  isExpired({ session, sequence, firstSent }: RequestOrigin): boolean {
    return firstSent < this.threshold || sequence < this.lowestPending(session)
  }

  dump(): SessionDump[] {
    const sessions = [...new Set(this.recorded.map((each) => each.origin.session))].sort()
    return sessions
      .filter((session) => this.kept(session).length > 0)
      .map((session) => ({
        session,
        lowestPending: this.lowestPending(session),
        outcomes: this.kept(session)
          .filter((each) => each.origin.sequence >= this.lowestPending(session))
          .map((each) => ({ sequence: each.origin.sequence, outcome: each.outcome }))
          .sort((a, b) => a.sequence - b.sequence),
      }))
  }
}

const outcomes = (version: number): Recorded['outcome'][] => [
  { kind: 'written', version: v(version), results: [] },
  { kind: 'written', version: v(version), results: [true] },
  { kind: 'conditionFailed', version: v(version), failed: [] },
  { kind: 'done', version: v(version) },
]

const steps = fc.array(
  fc.oneof(
    {
      weight: 8,
      arbitrary: fc.record({
        kind: fc.constant('request' as const),
        session: fc.constantFrom('s', 't', 'u'),
        sequence: fc.integer({ min: 1, max: 12 }),
        back: fc.integer({ min: 0, max: 12 }),
        age: fc.integer({ min: 1, max: 60 }),
        outcome: fc.integer({ min: 0, max: 3 }),
      }),
    },
    {
      weight: 1,
      arbitrary: fc.record({ kind: fc.constant('expiryThreshold' as const), age: fc.integer({ min: 0, max: 40 }) }),
    },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant('clone' as const), follow: fc.boolean() }) },
  ),
  { maxLength: 60, size: 'max' },
)

describe('session table', () => {
  test('matches the model, also when rebuilt from the change log', async () => {
    await fc.assert(
      fc.property(steps, (script) => {
        let table = new SessionTable()
        const model = new ModelTable()
        const left: { table: SessionTable; dump: readonly SessionDump[] }[] = []
        let version = 0
        for (const step of script) {
          version += 3
          if (step.kind === 'expiryThreshold') {
            const threshold = v(Math.max(0, version - step.age))
            table.raiseThreshold(threshold)
            model.threshold = threshold > model.threshold ? threshold : model.threshold
          } else if (step.kind === 'clone') {
            const copy = table.clone()
            left.push({ table: step.follow ? table : copy, dump: model.dump() })
            table = step.follow ? copy : table
          } else {
            const lowestPending = Math.max(1, step.sequence - step.back)
            const from = origin(step.session, step.sequence, {
              lowestPending,
              firstSent: v(Math.max(0, version - step.age)),
            })
            expect(table.lookup(from)).toEqual(model.lookup(from))
            expect(table.isExpired(from)).toBe(model.isExpired(from))
            if (table.lookup(from) !== null || table.isExpired(from)) continue
            const outcome = outcomes(version)[step.outcome]!
            table.record(from, outcome)
            model.recorded.push({ origin: from, outcome })
          }
        }
        expect(table.dump()).toEqual(model.dump())
        const held = model.dump().flatMap((session) => session.outcomes)
        expect(table.size).toBe(held.length)
        expectThresholdsToKeep(table)
        // Copies that were not changed must be the same as before.
        for (const copy of left) expect(copy.table.dump()).toEqual(copy.dump)

        const rebuilt = new SessionTable(model.threshold)
        for (const each of model.recorded) rebuilt.record(each.origin, each.outcome)
        expect(rebuilt.dump()).toEqual(table.dump())
        const fromThreshold = new SessionTable(model.threshold)
        for (const each of model.recorded)
          if (each.outcome.version >= model.threshold) fromThreshold.record(each.origin, each.outcome)
        expect(fromThreshold.dump()).toEqual(table.dump())
      }),
      times(300, 21, 3_000),
    )
  })

  test('lowestPending falls back to a lower value when the request that carried it expires', () => {
    const table = new SessionTable()
    const written = (version: number): Outcome => ({ kind: 'written', version: v(version), results: [] })
    table.record(origin('s', 12, { lowestPending: 10 }), written(5))
    table.record(origin('s', 11, { lowestPending: 7 }), written(8))
    expect(table.isExpired(origin('s', 9, { firstSent: v(6) }))).toBe(true)
    table.raiseThreshold(v(6))
    expect(table.isExpired(origin('s', 9, { firstSent: v(6) }))).toBe(false)
    expect(table.isExpired(origin('s', 6, { firstSent: v(6) }))).toBe(true)
    table.raiseThreshold(v(9))
    expect(table.dump()).toEqual([])
  })

  test('a session that skips many sequences forgets older outcomes without iterating over the gap', () => {
    const table = new SessionTable()
    table.record(origin('s', 1), { kind: 'done', version: v(1) })
    table.record(origin('s', 2 ** 52, { lowestPending: 2 ** 52 }), { kind: 'done', version: v(2) })
    expect(table.size).toBe(1)
  })

  test('throws on recording a rejection or a duplicate outcome', () => {
    const table = new SessionTable()
    expect(() => table.record(origin('s', 1), { kind: 'rangeMoved' })).toThrow('cannot record a rejection')
    expect(() => table.record(origin('s', 1), { kind: 'sessionExpired', version: v(1) })).toThrow(
      'cannot record a rejection',
    )
    table.record(origin('s', 1), { kind: 'done', version: v(1) })
    expect(() => table.record(origin('s', 1), { kind: 'done', version: v(2) })).toThrow('already recorded')
  })
})

/** Checks that raising the threshold to `thresholdToKeep(count)` keeps exactly `count` outcomes. */
function expectThresholdsToKeep(table: SessionTable): void {
  for (const count of [1, 2, 5]) {
    const threshold = table.thresholdToKeep(count)
    expect(threshold === null).toBe(table.size <= count)
    if (threshold === null) continue
    const [at, below] = [table.clone(), table.clone()]
    at.raiseThreshold(threshold)
    below.raiseThreshold(v(threshold - 1))
    expect(at.size).toBe(count)
    expect(below.size).toBeGreaterThanOrEqual(count)
  }
}
