import { expect, it } from 'vitest'
import { type PartialSnapshot, withChunk } from '../../../src/store/replicas/snapshots/partial-snapshots.js'
import { canResumeFrom } from '../../../src/store/replicas/snapshots/plan.js'
import { bookkeeping, Harness, k, origin, put, RANGE, v, writeAt } from '../kv/helpers.js'

/** Returns a range in which a transaction has locked 'x' at version 10, and 'y' was written at 30. */
function lockedRange() {
  const range = new Harness()
  const { lowestPending: _, ...id } = origin('s', 1)
  const priority = { since: v(0), tiebreak: 0, attempt: 1 }
  const transaction = { priority, prepare: { id, anchor: k('a') }, participants: [], before: null }
  range.apply({ ...writeAt(10, [put('x', '')], { origin: origin('s', 2) }), transaction })
  return { range, id, plain: range.apply(writeAt(30, [put('y', '')])) }
}

it('apply rejects a write to a locked key, and accepts its retry after the resolve', () => {
  const { range, id } = lockedRange()
  const blind = (version: number) => writeAt(version, [put('x', '')], { origin: origin('t', 1) })
  const { outcomes, records } = range.apply(
    blind(31),
    { kind: 'resolve', version: v(32), id, commit: v(20) },
    blind(33),
  )
  expect(outcomes.map(({ kind }) => kind)).toEqual(['locked', 'done', 'written'])
  expect(records.map(({ version }) => version)).toEqual([20, 33])
})

it('apply keeps the GC threshold at the oldest lock', () => {
  const { range } = lockedRange()
  range.apply({ kind: 'gcThreshold', version: v(40), threshold: v(35) })
  expect(range.machine.bookkeeping.gcThreshold).toBe(10)
})

it('a snapshot that is interrupted within a resolve does not count its records, and needs the history since the lock', () => {
  const { range, id, plain } = lockedRange()
  const resolve = range.apply({ kind: 'resolve', version: v(40), id, commit: v(20) })
  const start = { progress: { upTo: v(10), after: null }, digests: { upTo: 0, withNext: 0 } } as PartialSnapshot
  const chunk = {
    records: [...plain.records, ...resolve.records],
    changeLogs: [{ range: RANGE, record: plain.changeLog! }],
  }
  const { digests, progress, oldestLock } = withChunk(
    start,
    { ...chunk, progress: { upTo: v(30), after: null } },
    () => 1,
  )
  expect(digests).toEqual({ upTo: 1, withNext: 2 })
  const canResume = (threshold: number) =>
    canResumeFrom(progress, bookkeeping({ clock: v(50), gcThreshold: v(threshold) }), oldestLock)
  expect([canResume(10), canResume(25)]).toEqual([true, false])
})
