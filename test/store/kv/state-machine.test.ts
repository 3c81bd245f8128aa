import { describe, expect, test } from 'vitest'
import type { Generation, Key, NodeId, RangeId, ReplicaId, SessionId } from '../../../src/common/base/ids.js'
import { KEYSPACES, storedKey } from '../../../src/common/base/keyspace.js'
import { limits } from '../../../src/common/base/limits.js'
import { encodeTuple } from '../../../src/common/base/tuple.js'
import type { Condition } from '../../../src/common/protocol/conditions.js'
import { neededAncestors } from '../../../src/store/kv/lineage.js'
import type { Command, Lineage } from '../../../src/store/kv/types.js'
import { previous } from '../../support/change-log.js'
import {
  bookkeeping,
  bytes,
  del,
  descriptor,
  digestOf,
  Harness,
  k,
  origin,
  put,
  RANGE,
  span,
  v,
  writeAt,
} from './helpers.js'

const splitAt = (
  version: number,
  key: string,
  overrides: { child?: number; generation?: number; session?: string } = {},
) => ({
  kind: 'split' as const,
  version: v(version),
  origin: overrides.session === undefined ? null : origin(overrides.session, 1),
  generation: (overrides.generation ?? 1) as Generation,
  at: k(key),
  child: (overrides.child ?? 7) as RangeId,
})

describe('writes', () => {
  test("a put writes one record at its command's version, and needs no read", () => {
    const range = new Harness()
    expect(range.machine.keysToRead([writeAt(5, [put('a', '1')])])).toEqual([])
    const applied = range.apply(writeAt(5, [put('a', '1')]))
    expect(applied.records).toEqual([{ key: k('a'), version: 5, codec: 'utf8', value: bytes('1') }])
    expect(applied.outcomes).toEqual([{ kind: 'written', version: 5, results: [] }])
    expect(applied.changeLog).toEqual({ timestamp: 5, outcomes: [], previous, changes: [{ key: k('a'), version: 5 }] })
    expect(range.machine.bookkeeping.clock).toBe(5)
  })

  test('the list of needed keys has no duplicates', () => {
    const commands = [
      writeAt(1, [del('a'), put('b', '1')], { conditions: [{ kind: 'absent', key: k('a') }] }),
      writeAt(2, [del('a')]),
    ]
    expect(new Harness().machine.keysToRead(commands)).toEqual([k('a')])
  })

  test('a delete reports whether there was a value, and writes a tombstone only then', () => {
    const range = new Harness()
    range.apply(writeAt(1, [put('a', '1')]))
    const applied = range.apply(writeAt(2, [del('b'), del('a')]), writeAt(3, [del('a')]))
    expect(applied.outcomes).toEqual([
      { kind: 'written', version: 2, results: [false, true] },
      { kind: 'written', version: 3, results: [false] },
    ])
    expect(applied.records).toEqual([{ key: k('a'), version: 2, codec: 'bytes', value: null }])
  })

  test('later commands of an entry see the writes of earlier ones', () => {
    const range = new Harness()
    const absent: Condition[] = [{ kind: 'absent', key: k('a') }]
    const applied = range.apply(
      writeAt(1, [put('a', '1')], { conditions: absent }),
      writeAt(2, [put('a', '2')], { conditions: absent }),
      writeAt(3, [put('a', '3')], { conditions: [{ kind: 'version', key: k('a'), version: v(1) }] }),
    )
    expect(applied.outcomes.map(({ kind }) => kind)).toEqual(['written', 'conditionFailed', 'written'])
    expect(applied.records.map(({ version }) => version)).toEqual([1, 3])
  })

  test('if one condition of a batch fails, nothing of it is written', () => {
    const range = new Harness()
    range.apply(writeAt(1, [put('a', '1')]))
    const conditions: Condition[] = [
      { kind: 'version', key: k('a'), version: v(1) },
      { kind: 'version', key: k('b'), version: v(9) },
    ]
    const applied = range.apply(writeAt(2, [put('a', '2'), put('c', '2')], { conditions }))
    expect(applied.records).toEqual([])
    expect(applied.changeLog).toBeNull()
  })

  test('reports every failed condition with the current version, and the value only on request', () => {
    const range = new Harness()
    range.apply(writeAt(1, [put('a', 'old')]))
    range.apply(writeAt(2, [put('gone', '1')]))
    range.apply(writeAt(3, [del('gone')]))
    const conditions: Condition[] = [
      { kind: 'absent', key: k('a') },
      { kind: 'value', key: k('a'), codec: 'utf8', value: bytes('new') },
      { kind: 'value', key: k('a'), codec: 'json', value: bytes('old') },
      { kind: 'value', key: k('a'), codec: 'utf8', value: bytes('old') },
      { kind: 'version', key: k('gone'), version: v(3) },
      { kind: 'absent', key: k('gone') },
      { kind: 'version', key: k('gone'), version: v(0) },
    ]
    const failed = (value: Uint8Array | null) => [
      { key: k('a'), version: 1, value, codec: 'utf8' },
      { key: k('a'), version: 1, value, codec: 'utf8' },
      { key: k('a'), version: 1, value, codec: 'utf8' },
      { key: k('gone'), version: 0, value: null, codec: 'bytes' },
    ]
    expect(range.apply(writeAt(4, [], { conditions })).outcomes).toEqual([
      { kind: 'conditionFailed', version: 4, failed: failed(null) },
    ])
    expect(range.apply(writeAt(5, [], { conditions, returnCurrent: true })).outcomes).toEqual([
      { kind: 'conditionFailed', version: 5, failed: failed(bytes('old')) },
    ])
  })

  test("the values returned by one command's failed conditions are copies, and total at most valueBytesMax", () => {
    const range = new Harness()
    const large = new Uint8Array(limits.valueBytesMax - 10)
    range.apply(
      writeAt(1, [{ kind: 'put', key: k('a'), codec: 'bytes', value: large }, put('b', '12345678901'), put('c', '1')]),
    )
    const conditions = ['a', 'b', 'c'].map((key): Condition => ({ kind: 'absent', key: k(key) }))
    const [outcome] = range.apply(writeAt(2, [], { conditions, returnCurrent: true })).outcomes
    if (outcome?.kind !== 'conditionFailed') throw new Error('expected a failed condition')
    expect(outcome.failed.map(({ value }) => value?.length)).toEqual([large.length, undefined, 1])
    expect(outcome.failed[0]?.value?.buffer).not.toBe(large.buffer)
  })

  test('the values returned by failed conditions share a per-entry limit, and are not recorded', () => {
    const range = new Harness()
    const large = new Uint8Array(limits.valueBytesMax)
    range.apply(writeAt(1, [{ kind: 'put', key: k('a'), codec: 'bytes', value: large }]))
    const conditions: readonly Condition[] = [{ kind: 'absent', key: k('a') }]
    const failing = (version: number) =>
      writeAt(version, [], { conditions, returnCurrent: true, origin: origin(`s${version}`, 1) })
    const { outcomes, changeLog } = range.apply(...Array.from({ length: 20 }, (_, at) => failing(2 + at)))
    const lengths = outcomes.map((each) => each.kind === 'conditionFailed' && each.failed[0]!.value?.length)
    expect(lengths.filter((length) => length === large.length)).toHaveLength(4)
    expect(lengths.filter((length) => length === undefined)).toHaveLength(16)
    const [first] = range.apply({ ...failing(2), version: v(30) }).outcomes
    expect(first).toEqual({
      kind: 'conditionFailed',
      version: 2,
      failed: [{ key: k('a'), version: 1, value: null, codec: 'bytes' }],
    })
    expect(changeLog!.outcomes[0]!.outcome).toEqual(first)
  })

  test('a batch that writes a key twice is invalid, and nothing is written', () => {
    const applied = new Harness().apply(writeAt(1, [put('a', '1'), del('a')]))
    expect(applied.outcomes).toEqual([{ kind: 'invalid', reason: 'a batch writes a key twice' }])
    expect(applied.records).toEqual([])
  })

  test('a request with another generation, or a key outside the span, gets RANGE_MOVED', () => {
    const range = new Harness(bookkeeping({ descriptor: descriptor({ span: span('b', 'd') }) }))
    const moved = [{ kind: 'rangeMoved' }]
    expect(range.apply(writeAt(1, [put('b', '1')], { generation: 2 })).outcomes).toEqual(moved)
    expect(range.apply(writeAt(2, [put('b', '1'), put('d', '1')])).outcomes).toEqual(moved)
    expect(range.apply(writeAt(3, [put('a', '1')])).outcomes).toEqual(moved)
    expect(
      range.apply(writeAt(4, [put('b', '1')], { conditions: [{ kind: 'absent', key: k('a') }] })).outcomes,
    ).toEqual(moved)
    expect(range.apply(writeAt(5, [put('c', '1')])).outcomes).toEqual([{ kind: 'written', version: 5, results: [] }])
  })
})

describe('entries', () => {
  test('an entry without commands advances the clock and creates no change log record', () => {
    const range = new Harness()
    expect(range.applyAt(9, [])).toEqual({
      records: [],
      changeLog: null,
      outcomes: [],
      split: null,
      hasAbsorbed: false,
      replicas: null,
      digest: null,
    })
    expect(range.machine.bookkeeping).toEqual(bookkeeping({ clock: v(9) }))
  })

  test('a log whose versions do not ascend fails an assertion', () => {
    const start = bookkeeping({ clock: v(10) })
    expect(() => new Harness(start).applyAt(10, [])).toThrow('entry timestamps must increase')
    expect(() => new Harness(start).applyAt(12, [writeAt(10, [])])).toThrow('versions must increase')
    expect(() => new Harness(start).applyAt(12, [writeAt(13, [])])).toThrow('versions must increase')
    expect(() => new Harness(start).applyAt(13, [writeAt(12, []), writeAt(12, [])])).toThrow('versions must increase')
  })

  test.each([0, 2 ** 47, 2 ** 48 - 1])('the digest is the sum over all records, modulo 2^48, from %s on', (digest) => {
    const range = new Harness(bookkeeping({ digest }))
    const { records } = range.apply(writeAt(1, [put('a', '1'), put('b', '2')]), writeAt(2, [del('a')]))
    const sum = records.reduce((total, record) => total + BigInt(digestOf(record)), BigInt(digest))
    expect(range.machine.bookkeeping.digest).toBe(Number(sum % 2n ** 48n))
  })

  test('later entries do not change bookkeeping that was read before', () => {
    const range = new Harness()
    const taken = range.machine.bookkeeping
    range.apply(writeAt(1, [put('a', '1')]), splitAt(2, 'm'))
    expect(taken).toEqual(bookkeeping())
  })
})

describe('at most once', () => {
  test('a repeated request gets the first outcome and writes nothing, in the same entry and later', () => {
    const range = new Harness()
    const first = writeAt(1, [put('a', '1')], { origin: origin('s', 1), conditions: [{ kind: 'absent', key: k('a') }] })
    const { outcomes, records } = range.apply(first, { ...first, version: v(2) })
    expect(outcomes).toEqual([outcomes[0], outcomes[0]])
    expect(records).toHaveLength(1)
    const again = range.apply({ ...first, version: v(3) })
    expect(again).toEqual({
      records: [],
      changeLog: null,
      outcomes: [outcomes[0]],
      split: null,
      hasAbsorbed: false,
      replicas: null,
      digest: null,
    })
    expect(range.machine.sessions.lookup(origin('s', 1))).toEqual(outcomes[0])
  })

  test('a failed condition is recorded too', () => {
    const range = new Harness()
    const command = writeAt(1, [put('a', '1')], {
      origin: origin('s', 1),
      conditions: [{ kind: 'version', key: k('a'), version: v(5) }],
    })
    const { outcomes, changeLog } = range.apply(command)
    expect(changeLog?.outcomes).toEqual([{ origin: command.origin, outcome: outcomes[0] }])
    range.apply(writeAt(5, [put('a', '0')]))
    expect(range.apply({ ...command, version: v(6) }).outcomes).toEqual(outcomes)
  })

  test('the session table is checked before generation and span', () => {
    const range = new Harness()
    const command = writeAt(1, [put('x', '1')], { origin: origin('s', 1) })
    const { outcomes } = range.apply(command)
    range.apply(splitAt(2, 'm'))
    expect(range.apply({ ...command, version: v(3) }).outcomes).toEqual(outcomes)
  })

  test('a rejection is not recorded and discards no outcomes', () => {
    const range = new Harness()
    range.apply(writeAt(1, [put('a', '1')], { origin: origin('s', 1) }))
    const rejected = [
      writeAt(2, [put('a', '2')], { origin: origin('s', 5, { lowestPending: 5 }), generation: 9 }),
      writeAt(3, [put('a', '2'), put('a', '3')], { origin: origin('s', 6, { lowestPending: 6 }) }),
    ]
    expect(range.apply(...rejected).outcomes.map(({ kind }) => kind)).toEqual(['rangeMoved', 'invalid'])
    expect(range.machine.sessions.lookup(origin('s', 1))).not.toBeNull()
    expect(range.machine.sessions.size).toBe(1)
  })

  test('a delayed duplicate whose outcome was discarded is rejected', () => {
    const range = new Harness()
    const late = writeAt(1, [put('a', '1')], { origin: origin('s', 1) })
    range.apply(late)
    range.apply(writeAt(2, [put('a', '2')], { origin: origin('s', 2, { lowestPending: 2 }) }))
    expect(range.apply({ ...late, version: v(3) }).outcomes).toEqual([{ kind: 'sessionExpired', version: 3 }])
  })

  test('only requests first sent at or above the expiry threshold are executed', () => {
    const range = new Harness()
    const old = writeAt(1, [put('a', '1')], { origin: origin('s', 1) })
    range.apply(old)
    expect(range.apply({ kind: 'expiryThreshold', version: v(20), threshold: v(10) }).outcomes).toEqual([
      { kind: 'done', version: 20 },
    ])
    expect(range.machine.bookkeeping.expiryThreshold).toBe(10)
    expect(range.machine.sessions.size).toBe(0)
    expect(range.apply({ ...old, version: v(21) }).outcomes).toEqual([{ kind: 'sessionExpired', version: 21 }])
    const stamped = (firstSent: number, version: number) =>
      writeAt(version, [put('a', '2')], { origin: origin('s', 2, { firstSent: v(firstSent) }) })
    expect(range.apply(stamped(9, 22)).outcomes).toEqual([{ kind: 'sessionExpired', version: 22 }])
    expect(range.apply(stamped(10, 23)).outcomes).toEqual([{ kind: 'written', version: 23, results: [] }])
  })

  test('a lower expiry threshold has no effect, and one in the future is invalid', () => {
    const range = new Harness(bookkeeping({ clock: v(10), expiryThreshold: v(8) }))
    range.apply({ kind: 'expiryThreshold', version: v(11), threshold: v(5) })
    expect(range.machine.bookkeeping.expiryThreshold).toBe(8)
    expect(range.apply({ kind: 'expiryThreshold', version: v(12), threshold: v(13) }).outcomes[0]?.kind).toBe('invalid')
    expect(range.machine.bookkeeping.expiryThreshold).toBe(8)
  })

  test.each([
    ['a sequence below 1', { sequence: 0, lowestPending: 0 }],
    ['lowestPending above the sequence', { sequence: 3, lowestPending: 4 }],
    ['a fractional lowestPending', { sequence: 3, lowestPending: 1.5 }],
    ["firstSent equal to the command's version", { sequence: 1, lowestPending: 1, firstSent: v(1) }],
    ['a sequence of NaN', { sequence: Number.NaN, lowestPending: Number.NaN }],
  ])('an origin with %s is invalid', (_, wrong) => {
    const from = { ...origin('s', 1), ...wrong }
    const applied = new Harness().apply(writeAt(1, [put('a', '1')], { origin: from }))
    expect(applied.outcomes[0]?.kind).toBe('invalid')
    expect(applied.changeLog).toBeNull()
  })
})

describe('the requests of one session for one key', () => {
  const orderedWrite = (
    version: number,
    sequence: number,
    keys: string,
    order: { after?: number[]; abandoned?: number[] },
  ) =>
    writeAt(
      version,
      [...keys].map((key) => put(key, `${sequence}`)),
      { origin: origin('s', sequence), order },
    )
  const kindsOf = (range: Harness, ...commands: readonly Command[]) =>
    range.apply(...commands).outcomes.map(({ kind }) => kind)

  test('are rejected until their predecessors have been executed, which may be in the same entry', () => {
    const range = new Harness()
    expect(kindsOf(range, orderedWrite(1, 2, 'a', { after: [1] }))).toEqual(['outOfOrder'])
    const inOrder = [orderedWrite(2, 1, 'a', {}), orderedWrite(3, 2, 'a', { after: [1] })]
    expect(kindsOf(range, ...inOrder)).toEqual(['written', 'written'])
  })

  test('are never executed after a later one has overtaken them', () => {
    const range = new Harness()
    expect(kindsOf(range, orderedWrite(1, 2, 'a', { abandoned: [1] }))).toEqual(['written'])
    expect(kindsOf(range, orderedWrite(2, 1, 'a', {}))).toEqual(['overtaken'])
  })

  test('still wait for the predecessors of a batch that was overtaken on another key', () => {
    const range = new Harness()
    // 1 writes a, 2 writes a and b, 3 writes a, 4 writes b; 2 was abandoned, and 1 is late.
    expect(kindsOf(range, orderedWrite(1, 4, 'b', { abandoned: [2] }))).toEqual(['written'])
    const third = orderedWrite(2, 3, 'a', { after: [2] })
    expect(kindsOf(range, third)).toEqual(['outOfOrder'])
    expect(kindsOf(range, orderedWrite(3, 1, 'a', {}))).toEqual(['written'])
    expect(kindsOf(range, orderedWrite(4, 3, 'a', { after: [1], abandoned: [2] }))).toEqual(['written'])
  })
})

describe('the range version', () => {
  test('is raised by a command, never decreases, and is inherited in a split', () => {
    const range = new Harness()
    const raise = (version: number, to: number) => ({ kind: 'rangeVersion' as const, version: v(version), to })
    expect(range.apply(raise(1, 2)).outcomes).toEqual([{ kind: 'done', version: 1 }])
    range.apply(raise(2, 1))
    expect(range.machine.bookkeeping.rangeVersion).toBe(2)
    expect(range.apply(splitAt(3, 'm')).split!.bookkeeping.rangeVersion).toBe(2)
  })

  test('throws on apply and at startup if it is unsupported', () => {
    const range = new Harness()
    const message = /range 2 is at range version 3, and this binary supports up to 2/
    expect(() => range.apply({ kind: 'rangeVersion', version: v(1), to: 3 })).toThrow(message)
    expect(() => new Harness(bookkeeping({ rangeVersion: 3 }))).toThrow(message)
  })
})

describe('split', () => {
  test('never divides a key group', () => {
    const range = new Harness()
    const group = storedKey(KEYSPACES.tuple, encodeTuple([['game', 17]]))
    const rejected = range.apply({ ...splitAt(2, ''), at: `${group}x` as Key })
    expect(rejected.outcomes).toMatchObject([{ kind: 'invalid' }])
    expect(range.apply({ ...splitAt(3, ''), at: group }).outcomes).toMatchObject([{ kind: 'split' }])
  })

  function splitAfterWrite() {
    const range = new Harness(
      bookkeeping({ lineage: { range: 1 as RangeId, to: v(0), before: null }, expiryThreshold: v(0) }),
    )
    const applied = range.apply(
      writeAt(1, [put('x', '1')], { origin: origin('s', 4) }),
      splitAt(3, 'm', { session: 't' }),
    )
    return { range, applied, parent: range.machine.bookkeeping, child: applied.split!.bookkeeping }
  }

  test('returns its version and the id of the child', () => {
    expect(splitAfterWrite().applied.outcomes[1]).toEqual({ kind: 'split', version: 3, child: 7 })
  })

  test('leaves the parent the lower keys and its lineage, in a new generation', () => {
    const { parent } = splitAfterWrite()
    expect(parent.descriptor).toEqual(descriptor({ span: span('', 'm'), generation: 2 as Generation }))
    expect(parent.lineage).toEqual({ range: 1, to: 0, before: null })
  })

  test('gives the child the upper keys, and replicas on the same nodes', () => {
    const { child } = splitAfterWrite()
    expect(child.descriptor).toEqual({
      range: 7,
      span: span('m', null),
      generation: 2,
      epoch: 0,
      replicas: [
        { replica: 1, node: 1, role: 'voter' },
        { replica: 2, node: 3, role: 'voter' },
        { replica: 3, node: 2, role: 'learner' },
      ],
      nextReplica: 4,
    })
  })

  test('gives the child the clock, digest and lineage as of this entry', () => {
    const { parent, child } = splitAfterWrite()
    expect(child).toMatchObject({ clock: 3, rangeVersion: 1, expiryThreshold: 0, digest: parent.digest })
    expect(child.lineage).toEqual({ range: RANGE, to: 3, before: parent.lineage })
    expect(child.lineage!.before).toBe(parent.lineage)
    expect(parent.digest).not.toBe(0)
  })

  test('gives the child all sessions, including the outcome of the split', () => {
    const { range, applied } = splitAfterWrite()
    const { childSessions } = applied.split!
    expect(childSessions.dump()).toEqual(range.machine.sessions.dump())
    expect(childSessions.lookup(origin('t', 1))).toEqual(applied.outcomes[1])
  })

  test('the parent remembers the position of its last splits in its log, the child has none', () => {
    const range = new Harness()
    range.apply(writeAt(1, [put('x', '1')]))
    const first = range.apply(splitAt(2, 'm'))
    expect(range.machine.bookkeeping.splits).toEqual([{ index: 2, term: 1 }])
    expect(first.split!.bookkeeping.splits).toEqual([])
    for (let at = 0; at < limits.splitsRememberedMax; at++) {
      const generation = (2 + at) as Generation
      const key = `l${String.fromCharCode(2_000 - at)}` as Key
      const { outcomes } = range.apply({ ...splitAt(3 + at, key), child: (100 + at) as RangeId, generation })
      expect(outcomes[0]!.kind).toBe('split')
    }
    const { splits } = range.machine.bookkeeping
    expect([splits.length, splits[0], splits.at(-1)]).toEqual([
      limits.splitsRememberedMax,
      { index: 3, term: 1 },
      { index: 2 + limits.splitsRememberedMax, term: 1 },
    ])
  })

  test('a node with two replicas of the parent has one of the child, as a voter', () => {
    const replicas = [
      { replica: 1 as ReplicaId, node: 1 as NodeId, role: 'voter' as const },
      { replica: 2 as ReplicaId, node: 2 as NodeId, role: 'voter' as const },
      { replica: 3 as ReplicaId, node: 3 as NodeId, role: 'voter' as const },
      { replica: 4 as ReplicaId, node: 2 as NodeId, role: 'learner' as const },
      { replica: 5 as ReplicaId, node: 4 as NodeId, role: 'learner' as const },
    ]
    const range = new Harness(bookkeeping({ descriptor: descriptor({ replicas }) }))
    expect(range.apply(splitAt(1, 'm')).split!.bookkeeping.descriptor).toMatchObject({
      replicas: [
        { replica: 1, node: 1, role: 'voter' },
        { replica: 2, node: 2, role: 'voter' },
        { replica: 3, node: 3, role: 'voter' },
        { replica: 4, node: 4, role: 'learner' },
      ],
      nextReplica: 5,
    })
  })

  test('ancestors other than the parent are dropped one raise after both thresholds have passed them', () => {
    const lineage = [3, 7, 9].reduce<Lineage | null>(
      (before, to) => ({ range: to as RangeId, to: v(to), before }),
      null,
    )
    const range = new Harness(bookkeeping({ lineage, clock: v(10) }))
    const needed = () => neededAncestors(range.machine.bookkeeping).map(({ to }) => to)
    range.apply({ kind: 'expiryThreshold', version: v(11), threshold: v(10) })
    range.apply({ kind: 'gcThreshold', version: v(12), threshold: v(5) })
    expect(needed()).toEqual([7, 9])
    range.apply({ kind: 'gcThreshold', version: v(13), threshold: v(8) })
    expect([needed(), range.machine.bookkeeping.lineage]).toEqual([[9], lineage])
    range.apply({ kind: 'gcThreshold', version: v(14), threshold: v(14) })
    expect([needed(), range.machine.bookkeeping.lineage]).toEqual([[], { range: 9, to: 9, before: null }])
    expect(range.apply(splitAt(15, 'm')).split!.bookkeeping.lineage).toEqual({ range: RANGE, to: 15, before: null })
  })

  test('both ranges deduplicate retries of earlier writes, and have independent sessions afterwards', () => {
    const range = new Harness()
    const before = writeAt(1, [put('x', '1')], { origin: origin('s', 1) })
    const { outcomes } = range.apply(before)
    const { split } = range.apply(splitAt(2, 'm'))
    const child = new Harness(split!.bookkeeping, range.latest, split!.childSessions)
    expect(child.apply({ ...before, version: v(3) }).outcomes).toEqual(outcomes)
    child.apply(writeAt(4, [put('x', '2')], { origin: origin('s', 2, { lowestPending: 2 }), generation: 2 }))
    expect(child.machine.sessions.lookup(origin('s', 1))).toBeNull()
    expect(range.machine.sessions.lookup(origin('s', 1))).toEqual(outcomes[0])
    range.apply(writeAt(5, [put('a', '2')], { origin: origin('s', 3), generation: 2 }))
    expect(child.machine.sessions.lookup(origin('s', 3))).toBeNull()
  })

  test('a repeated split gets the first outcome and has no effect', () => {
    const range = new Harness()
    const { outcomes } = range.apply(splitAt(1, 'm', { session: 's' }))
    const again = range.apply(splitAt(2, 'm', { session: 's', child: 8 }))
    expect(again).toEqual({
      records: [],
      changeLog: null,
      outcomes,
      split: null,
      hasAbsorbed: false,
      replicas: null,
      digest: null,
    })
    expect(range.machine.bookkeeping.descriptor.generation).toBe(2)
  })

  test('causes commands with the old generation to be rejected', () => {
    const range = new Harness()
    range.apply(splitAt(1, 'm'))
    expect(range.apply(writeAt(2, [put('a', '1')])).outcomes).toEqual([{ kind: 'rangeMoved' }])
    expect(range.apply(splitAt(3, 'c')).outcomes).toEqual([{ kind: 'rangeMoved' }])
    expect(range.apply(splitAt(4, 'c', { generation: 2, child: 8 })).split?.bookkeeping.descriptor.span).toEqual(
      span('c', 'm'),
    )
  })

  test('is rejected if it is not last in its entry, has a key outside the range, or reuses the range id', () => {
    const range = new Harness(bookkeeping({ descriptor: descriptor({ span: span('b', 'p') }) }))
    const rejected = (...commands: readonly Command[]) => range.apply(...commands)
    expect(rejected(splitAt(1, 'm'), writeAt(2, [])).outcomes.map(({ kind }) => kind)).toEqual(['invalid', 'written'])
    expect(rejected(splitAt(3, 'm'), splitAt(4, 'n', { child: 8 })).outcomes.map(({ kind }) => kind)).toEqual([
      'invalid',
      'split',
    ])
    for (const [at, command] of [
      splitAt(5, 'b'),
      splitAt(6, 'n'),
      splitAt(7, 'a'),
      splitAt(8, 'm', { child: RANGE }),
    ].entries()) {
      const { outcomes, split } = range.apply({ ...command, generation: 2 as Generation })
      expect(outcomes[0]?.kind, String(at)).toBe('invalid')
      expect(split).toBeNull()
    }
    const meta = Harness.meta()
    expect(meta.apply({ ...splitAt(1, 'm'), at: '\0\0\0\x01m' as Key }).outcomes[0]).toEqual({
      kind: 'invalid',
      reason: 'the meta range never splits',
    })
  })
})

describe('restore', () => {
  test('a record newer than the bookkeeping fails an assertion', () => {
    const range = new Harness(bookkeeping({ clock: v(5) }))
    expect(() => range.machine.restore({ timestamp: v(6), outcomes: [], previous, changes: [] })).toThrow(
      "newer than the range's clock",
    )
  })

  test('the session table must have the expiry threshold of the bookkeeping', () => {
    const table = new Harness().machine.sessions
    expect(() => new Harness(bookkeeping({ expiryThreshold: v(3) }), new Map(), table)).toThrow(
      'different expiry threshold',
    )
    expect(table.lookup(origin('nobody' as SessionId, 1))).toBeNull()
  })
})
