import { describe, expect, it } from 'vitest'
import type { Descriptor, ReplicaRole } from '../../../src/common/base/descriptor.js'
import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import type { ChangeLogRecord, StateRecord } from '../../../src/store/kv/types.js'
import type { PeerMessage } from '../../../src/store/replicas/base/ports.js'
import { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import { DurabilityChecker } from '../../../src/testing/simulator/checkers/durability.js'
import { QueueChecker } from '../../../src/testing/simulator/checkers/queues.js'
import { RecordsModel } from '../../../src/testing/simulator/checkers/records.js'
import { RetentionChecker } from '../../../src/testing/simulator/checkers/retention.js'
import { SessionChecker } from '../../../src/testing/simulator/checkers/sessions.js'
import { checkStored } from '../../../src/testing/simulator/checkers/stored.js'
import { TermChecker } from '../../../src/testing/simulator/checkers/terms.js'
import { VersionChecker } from '../../../src/testing/simulator/checkers/versions.js'
import { Violations } from '../../../src/testing/simulator/checkers/violations.js'
import type { EndedCall } from '../../../src/testing/simulator/workload/history.js'

function newViolations(): Violations {
  return new Violations(() => {})
}

function message(type: string, from: number, to: number, term: number, more: object = {}): PeerMessage {
  return { type, range: 2, from, to, term, ...more } as unknown as PeerMessage
}

describe('votes and terms', () => {
  it('accepts one vote per term, repeated or not', () => {
    const violations = newViolations()
    const checker = new TermChecker(violations)
    checker.onSent([message('vote', 1, 2, 5), message('vote', 1, 3, 5)])
    checker.onSent([
      message('voteReply', 2, 1, 5, { granted: true }),
      message('voteReply', 2, 3, 5, { granted: false }),
    ])
    checker.onSent([message('voteReply', 2, 1, 5, { granted: true }), message('voteReply', 2, 3, 6, { granted: true })])
    expect(violations.messages).toEqual([])
  })

  it('reports a replica that votes twice in a term', () => {
    const violations = newViolations()
    const checker = new TermChecker(violations)
    checker.onSent([message('voteReply', 2, 1, 5, { granted: true }), message('voteReply', 2, 3, 5, { granted: true })])
    expect(violations.messages).toEqual(['replica 2 of range 2 voted for 1 and for 3 in term 5'])
  })

  it('reports a candidate that also votes for another one', () => {
    const violations = newViolations()
    const checker = new TermChecker(violations)
    checker.onSent([message('vote', 2, 1, 5), message('voteReply', 2, 3, 5, { granted: true })])
    expect(violations.messages).toEqual(['replica 2 of range 2 voted for 2 and for 3 in term 5'])
  })

  it('reports a term that goes back', () => {
    const violations = newViolations()
    const checker = new TermChecker(violations)
    checker.onSent([message('heartbeat', 2, 1, 5), message('append', 2, 1, 4)])
    expect(violations.messages).toEqual(['replica 2 of range 2 went back from term 5 to 4'])
  })
})

describe('no majority lacks an acknowledged entry', () => {
  const descriptor = (...roles: ReplicaRole[]): Descriptor =>
    ({
      range: 2,
      replicas: roles.map((role, at) => ({ role, replica: at + 1, node: at + 1 })),
    }) as unknown as Descriptor
  const three = descriptor('voter', 'voter', 'voter')

  /** `holders` are the nodes that have every entry durably. */
  function checkerOver(holders: Set<number>, forgotten: readonly number[] = []) {
    const violations = newViolations()
    const holds = (node: number) => holders.has(node)
    const checker = new DurabilityChecker(violations, {
      isDurable: holds,
      wasDurable: (node: number) => holds(node) || forgotten.includes(node),
      minReplicaId: () => 0,
    } as unknown as ConstructorParameters<typeof DurabilityChecker>[1])
    const commit = (of: Descriptor) => checker.onCommitted({ index: 7, term: 3, descriptor: of } as never)
    return { violations, checker, commit }
  }

  it('reports an entry that is applied before it is durable on a majority of the voters', () => {
    const { violations, commit } = checkerOver(new Set([1]))
    commit(three)
    expect(violations.messages).toHaveLength(1)
    expect(violations.messages[0]).toContain('entry 7 of term 3 of range 2 was applied when [replica 1 on node 1] of')
  })

  it('does not count learners', () => {
    const { violations, commit } = checkerOver(new Set([1, 4, 5]))
    commit(descriptor('voter', 'voter', 'voter', 'learner', 'learner'))
    expect(violations.messages).toHaveLength(1)
  })

  it('requires both majorities during a joint configuration', () => {
    const joint = descriptor('voter', 'outgoing', 'outgoing', 'incoming', 'incoming')
    const both = checkerOver(new Set([1, 2, 4]))
    both.commit(joint)
    expect(both.violations.messages).toEqual([])
    const half = checkerOver(new Set([1, 4, 5]))
    half.commit(joint)
    expect(half.violations.messages).toHaveLength(1)
  })

  it('counts a copy that was acknowledged but lost since', () => {
    const { violations, commit } = checkerOver(new Set([1]), [2])
    commit(three)
    expect(violations.messages).toEqual([])
  })

  it('reports, at any later time, a majority without the entry that could elect a leader', () => {
    const holders = new Set([1, 2])
    const { violations, checker, commit } = checkerOver(holders)
    commit(three)
    checker.checkQuorums()
    expect(violations.messages).toEqual([])
    holders.delete(2)
    checker.checkQuorums()
    expect(violations.messages).toHaveLength(1)
    expect(violations.messages[0]).toContain('is missing on a majority: [replica 2 on node 2, replica 3 on node 3]')
  })

  it('ignores a node that lost data and no longer votes', () => {
    const holders = new Set([1, 2])
    const { violations, checker, commit } = checkerOver(holders)
    commit(three)
    holders.delete(2)
    checker.onDataLost(2 as never)
    checker.checkQuorums()
    expect(violations.messages).toEqual([])
  })

  it('a node that lost data of a range counts as having lost data of the child range of a split', () => {
    const holders = new Set([1, 2])
    const { violations, checker, commit } = checkerOver(holders)
    commit(three)
    checker.onDataLost(3 as never)
    const child = { ...three, range: 9 } as unknown as Descriptor
    checker.onSplit(three, child)
    commit(child)
    holders.delete(2)
    checker.checkQuorums()
    expect(violations.messages.some((text) => text.includes('range 9'))).toBe(false)
  })
})

describe("a session's requests are executed once", () => {
  const outcomesOf = (kind: string, session: string, ...sequences: number[]): ChangeLogRecord =>
    ({ outcomes: sequences.map((sequence) => ({ origin: { session, sequence }, outcome: { kind } })) }) as never
  const changeLog = (session: string, ...sequences: number[]) => outcomesOf('written', session, ...sequences)

  it('reports a request that is executed by two entries, also of two ranges', () => {
    const violations = newViolations()
    const checker = new SessionChecker(violations)
    checker.onApplied({ range: 2, index: 1 } as never, changeLog('s', 1, 2))
    checker.onApplied({ range: 2, index: 2 } as never, changeLog('t', 1))
    expect(violations.messages).toEqual([])
    checker.onApplied({ range: 3, index: 2 } as never, changeLog('s', 2))
    expect(violations.messages).toEqual([
      'request 2 of session s was executed by entry 1 of range 2 and by entry 2 of range 3',
    ])
  })

  it('reports a request that is executed, in any range, after it was rejected as overtaken', () => {
    const violations = newViolations()
    const checker = new SessionChecker(violations)
    checker.onApplied({ range: 2, index: 1 } as never, changeLog('s', 1))
    checker.onApplied({ range: 2, index: 2 } as never, outcomesOf('overtaken', 's', 1, 2))
    checker.onApplied({ range: 3, index: 2 } as never, outcomesOf('overtaken', 's', 2))
    expect(violations.messages).toEqual([])
    checker.onApplied({ range: 3, index: 3 } as never, changeLog('s', 2))
    expect(violations.messages).toEqual([
      'request 2 of session s was executed by no entry (it was rejected as overtaken) and by entry 3 of range 3',
    ])
  })
})

describe('queues are bounded', () => {
  it('reports a length above the bound, and a negative one', () => {
    const violations = newViolations()
    const checker = new QueueChecker(violations)
    checker.check(1 as never, [{ name: 'reads', length: 10, bound: 10 }])
    expect(violations.messages).toEqual([])
    checker.check(1 as never, [{ name: 'reads', length: 11, bound: 10 }])
    checker.check(1 as never, [{ name: 'reads', length: -1, bound: 10 }])
    expect(violations.messages).toEqual([
      'node 1: reads at 11, beyond the bound of 10',
      'node 1: reads at -1, beyond the bound of 10',
    ])
    expect(checker.longest).toEqual({ reads: 11 })
  })
})

describe('the versions of a key never go back in real time', () => {
  const saw = (client: number, [invoke, complete]: readonly [number, number], version: number, key = 'k') => ({
    client,
    key,
    invoke,
    complete,
    version,
  })

  it('accepts concurrent operations, and older versions of other keys', () => {
    const violations = newViolations()
    const checker = new VersionChecker(violations)
    checker.check(saw(1, [1, 5], 20))
    checker.check(saw(2, [4, 6], 10))
    checker.check(saw(1, [7, 8], 20))
    checker.check(saw(1, [9, 10], 5, 'other'))
    expect(violations.messages).toEqual([])
  })

  it('reports an older version seen by the same client, or by another one', () => {
    for (const client of [1, 2]) {
      const violations = newViolations()
      const checker = new VersionChecker(violations)
      checker.check(saw(1, [1, 2], 20))
      checker.check(saw(client, [3, 4], 19))
      expect(violations.messages).toHaveLength(1)
      expect(violations.messages[0]).toContain(`client ${client} saw k at version 19`)
    }
  })
})

const record = (key: string, version: number, text: string | null): StateRecord =>
  ({ key, version, codec: 'utf8', value: text === null ? null : Buffer.from(text) }) as unknown as StateRecord

function entry(...records: StateRecord[]): AppliedEntry {
  return { records, changeLog: null, outcomes: [], split: null, hasAbsorbed: false, replicas: null, digest: null }
}

describe('the digest of a range compared to the model', () => {
  it('reports a digest that is not the sum over the written records', () => {
    const violations = newViolations()
    const model = new RecordsModel(violations)
    model.onApplied(2 as never, entry(record('a', 1, 'x')), 12345)
    expect(violations.messages[0]).toContain('range 2 has digest 12345')
  })

  it('reports two values with the same key and version', () => {
    const violations = newViolations()
    const model = new RecordsModel(violations)
    model.onApplied(2 as never, entry(record('a', 1, 'x'), record('a', 1, 'y')), 0)
    expect(violations.messages[0]).toContain('two records of "a" at version 1')
  })

  it('returns what a read at a version finds', () => {
    const model = new RecordsModel(newViolations())
    model.onApplied(
      2 as never,
      entry(record('a', 1, 'x'), record('b', 2, 'y'), record('a', 3, null), record('c', 4, 'z')),
      0,
    )
    const keys = (at: number, end: string | null = null) => [
      ...model.visible({ start: 'a', end } as never, at as never).keys(),
    ]
    expect(keys(2)).toEqual(['a', 'b'])
    expect(keys(4)).toEqual(['b', 'c'])
    expect(keys(4, 'c')).toEqual(['b'])
  })
})

describe('the results of client calls compared to the written records', () => {
  let time = 0
  const call = (fields: object): EndedCall =>
    ({ client: 1, key: 'a', invoke: ++time, complete: ++time, status: 'ok', ...fields }) as unknown as EndedCall
  const put = (key: string, value: string, version?: number, status = 'ok') =>
    call({ op: 'put', key, value, status, ...(version === undefined ? {} : { version }) })
  const get = (key: string, result: string | null, version: number) => call({ op: 'get', key, result, version })

  function setUp(...records: StateRecord[]) {
    const violations = newViolations()
    const model = new RecordsModel(new Violations(() => {}))
    model.onApplied(2 as never, entry(...records), 0)
    return { violations, checker: new CallChecker(violations, model, (name) => name as never) }
  }

  it('accepts correct results', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'), record('a', 2, null))
    checker.onCallEnded([put('a', 'x', 1)], false)
    checker.onCallEnded([get('a', 'x', 1)], false)
    checker.onCallEnded([call({ op: 'delete', result: true, version: 2 })], false)
    checker.onCallEnded([get('a', null, 0)], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual([])
  })

  it('reports an acknowledged write that is absent or different', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'))
    checker.onCallEnded([put('a', 'x', 5)], false)
    checker.onCallEnded([put('a', 'y', 1)], false)
    expect(violations.messages[0]).toContain(
      'was told that a = x is written at version 5; the stored value is undefined',
    )
    expect(
      violations.messages.some((text) => text.includes('a = y is written at version 1; the stored value is x')),
    ).toBe(true)
  })

  it('reports an acknowledged delete without a tombstone', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'))
    checker.onCallEnded([call({ op: 'delete', result: true, version: 2 })], false)
    expect(violations.messages[0]).toContain('a = null is written at version 2; the stored value is undefined')
  })

  it('reports a read of a value that was not written', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'))
    checker.onCallEnded([get('a', 'y', 1)], false)
    expect(violations.messages).toEqual(['client 1 read a = y at version 1; expected x'])
  })

  it('reports a partly visible batch in reads of one snapshot, but not in separate reads', () => {
    const { violations, checker } = setUp(
      record('a', 1, 'o'),
      record('b', 1, 'o'),
      record('a', 2, 'x'),
      record('b', 2, 'x'),
    )
    const [one, other] = [put('a', 'x', 2), put('b', 'x', 2)]
    checker.onCallEnded([{ ...one, version: undefined } as never, { ...other, version: undefined } as never], false)
    const half = [get('a', 'x', 2), { ...get('b', 'o', 1) }]
    checker.onCallEnded(half, false)
    expect(violations.messages).toEqual([])
    checker.onCallEnded(half, true)
    expect(violations.messages).toEqual(['client 1 saw half a batch: a = x at version 2, b at version 1'])
  })

  it('treats reads that continue at one version as one snapshot, also across calls', () => {
    const { violations, checker } = setUp(record('a', 2, 'x'), record('b', 1, 'o'), record('b', 2, 'x'))
    const later = get('b', 'o', 1)
    checker.onCallEnded([put('a', 'x', 2), put('b', 'x', 2)], false)
    checker.onCallEnded([get('a', 'x', 2)], true)
    checker.onCallEnded([later], false)
    expect(violations.messages).toEqual([])
    checker.onCallEnded([later], 'continued')
    expect(violations.messages).toEqual(['client 1 saw half a batch: a = x at version 2, b at version 1'])
  })

  it.each([
    { seen: 1, version: 1, holds: true },
    { seen: 1, version: 2, holds: true },
    { seen: 2, version: 1, holds: false },
    { seen: 3, version: 0, holds: true },
    { seen: 3, version: 2, holds: false },
  ])(
    'requires a follower read to include what the client has seen: seen $seen, read at $version',
    ({ seen, version, holds }) => {
      const { violations, checker } = setUp(record('a', 1, 'o'), record('a', 2, 'x'), record('a', 3, null))
      const result = version === 0 ? null : version === 1 ? 'o' : 'x'
      checker.onFollowerReads([{ client: 1, key: 'a', result, version: version as never }], seen as never)
      expect(violations.messages).toHaveLength(holds ? 0 : 1)
    },
  )

  it.each([
    ['a write', (version: number) => [put('a', 'x', version)]],
    ['a read', (version: number) => [get('a', 'x', version)]],
  ])('reports a follower read that requests an older version than %s returned', (_, calls) => {
    const { violations, checker } = setUp(record('a', 2, 'x'))
    checker.onCallEnded(calls(2), false)
    const follow = (seen: number | null) =>
      checker.onFollowerReads([{ client: 1, key: 'a', result: 'x', version: 2 as never }], seen as never)
    follow(2)
    follow(null)
    expect(violations.messages).toEqual([])
    follow(1)
    expect(violations.messages).toEqual(['client 1 has seen version 2 but requests version 1 only'])
  })

  it('a version returned by a follower read constrains the next call, but not other keys of the same call', () => {
    const { violations, checker } = setUp(record('a', 2, 'x'), record('b', 1, 'y'))
    const reads = [
      { client: 1, key: 'a', result: 'x', version: 2 as never },
      { client: 1, key: 'b', result: 'y', version: 1 as never },
    ]
    checker.onFollowerReads(reads, 1 as never)
    expect(violations.messages).toEqual([])
    checker.onFollowerReads(reads, 1 as never)
    expect(violations.messages).toContain('client 1 has seen version 2 but requests version 1 only')
  })

  it('expects only the puts of a mixed batch at the version of the batch', () => {
    const { violations, checker } = setUp(record('a', 2, 'x'), record('c', 1, 'o'))
    checker.onCallEnded([put('a', 'x', 2), call({ op: 'delete', key: 'b', result: false, version: 2 })], false)
    checker.onCallEnded([get('a', 'x', 2), get('b', null, 0)], true)
    expect(violations.messages.filter((text) => text.includes('half'))).toEqual([])
  })

  it('at the end: reports a stored key that no client wrote', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'), record('a!', 1, 'x'))
    checker.onCallEnded([put('a', 'x', 1)], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual(['"a!" is stored, but no client wrote it'])
  })

  it('reports a missing part of a batch, unless it was deleted since', () => {
    for (const deleted of [false, true]) {
      const gone = deleted ? [record('b', 3, null)] : []
      const { violations, checker } = setUp(record('a', 2, 'x'), record('b', 2, 'x'), ...gone)
      checker.onCallEnded([put('a', 'x', 2), put('b', 'x', 2)], false)
      checker.onCallEnded([get('a', 'x', 2), get('b', null, 0)], true)
      expect(violations.messages.filter((text) => text.includes('half a batch'))).toHaveLength(deleted ? 0 : 1)
    }
  })

  it('reports a read that misses an earlier write of its client, but not one of another client', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'), record('a', 2, 'y'))
    checker.onCallEnded([put('a', 'x', 1)], false)
    const early = get('a', 'x', 1)
    const write = put('a', 'y', 2)
    checker.onCallEnded([write], false)
    // This read starts while the put is in progress.
    const late = { ...get('a', 'x', 1), invoke: write.invoke + 0.5 }
    checker.onCallEnded([early, { ...late, client: 2 }], false)
    expect(violations.messages).toEqual([])
    checker.onCallEnded([late], false)
    expect(violations.messages).toEqual(['client 1 read a of version 1, older than its own earlier write at version 2'])
  })

  it('at the end: reports an earlier put that was applied after a later one, even if its outcome is unknown', () => {
    const { violations, checker } = setUp(record('a', 1, 'new'), record('a', 2, 'old|xx'))
    const [old, newer] = [put('a', 'old', undefined, 'info'), put('a', 'new', 1)]
    checker.onCallEnded([newer], false)
    checker.onCallEnded([old], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual([
      'client 1 issued a=old before a=new, but they were applied in the opposite order',
    ])
  })

  it('at the end: reports a write that was reported as failed, and one that no client requested', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'), record('a', 2, 'y'))
    checker.onCallEnded([put('a', 'x', undefined, 'fail')], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual([
      'a = x is written at version 1, by a call that failed',
      'a = y is written at version 2, by no client',
    ])
  })

  it('at the end: reports a write of unknown outcome that was executed twice', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'), record('a', 2, 'x'))
    checker.onCallEnded([put('a', 'x', undefined, 'info')], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual(['a = x is written twice, again at version 2'])
  })

  it('at the end: reports a partly written batch', () => {
    const { violations, checker } = setUp(record('a', 1, 'x'))
    checker.onCallEnded([put('a', 'x', undefined, 'info'), put('b', 'x', undefined, 'info')], false)
    checker.finish(['a', 'b'])
    expect(violations.messages).toEqual(['half a batch is written: a = x at version 1, and not b'])
  })

  it('at the end: reports a tombstone that no client requested', () => {
    const { violations, checker } = setUp(
      record('a', 1, 'x'),
      record('a', 2, null),
      record('a', 3, 'y'),
      record('a', 4, null),
    )
    checker.onCallEnded([put('a', 'x', 1)], false)
    checker.onCallEnded([call({ op: 'delete', status: 'info' })], false)
    checker.onCallEnded([put('a', 'y', 3)], false)
    checker.finish(['a'])
    expect(violations.messages).toEqual(['a was deleted 2 times by 1 calls of unknown outcome'])
  })
})

describe('the stored records of a replica', () => {
  const stored = (rows: StateRecord[]) =>
    ({ scan: (_page: unknown, done: (rows: StateRecord[], next: null) => void) => done(rows, null) }) as never
  const span = { start: '', end: null }
  const replica = { range: 2, descriptor: { span }, storages: [{ storage: 1, span }], clock: 9 } as never

  function check(rows: StateRecord[]): readonly string[] {
    const violations = newViolations()
    const model = new RecordsModel(newViolations())
    model.onApplied(
      2 as never,
      entry(record('a', 1, 'x'), record('a', 2, 'y'), record('b', 3, 'z'), record('c', 4, 'z')),
      0,
    )
    model.onApplied(2 as never, entry(record('c', 5, null)), 0)
    let ended = false
    checkStored('node 1', { replica, state: stored(rows) }, { model, violations }, () => {
      ended = true
    })
    expect(ended).toBe(true)
    return violations.messages
  }

  it('are accepted if they are the written ones', () => {
    expect(check([record('a', 2, 'y'), record('b', 3, 'z')])).toEqual([])
  })

  it('are reported if they are older, changed, deleted, never written or missing', () => {
    expect(check([record('a', 1, 'x'), record('b', 3, 'z')])[0]).toContain('holds "a" at version 1; expected version 2')
    expect(check([record('a', 2, '?'), record('b', 3, 'z')])).toHaveLength(1)
    expect(check([record('a', 2, 'y'), record('b', 3, 'z'), record('c', 4, 'z')])[0]).toContain('no row')
    expect(check([record('a', 2, 'y')])).toEqual(['range 2 on node 1 lacks "b" at version 3'])
  })
})

describe('retention of MVCC history and request outcomes', () => {
  /**
   * Advances the thresholds at minute 100 of a range that is written every minute and whose clock counts minutes.
   * Returns the violations.
   */
  const advanceThresholds = (history: number, sessions: number, sessionsMs: number | null = 50) => {
    const violations = newViolations()
    let minute = 0
    const checker = new RetentionChecker(violations, { historyMs: 20, sessionsMs }, () => minute)
    const apply = (thresholds: object) =>
      checker.onApplied({ range: 2, index: minute, clock: minute } as never, thresholds as never)
    for (; minute < 100; minute++) apply({ history: 0, sessions: 0 })
    apply({ history, sessions })
    return violations.messages.map((text) => text.replace(/ below.*/, ''))
  }

  it('reports data that is discarded before its retention has expired', () => {
    expect(advanceThresholds(83, 56)).toEqual([])
    expect(advanceThresholds(0, 0)).toEqual([])
    expect(advanceThresholds(84, 57)).toEqual(['range 2 discards history', 'range 2 discards outcomes'])
  })

  it('allows outcomes of any age to be discarded if the session table may overflow', () => {
    expect(advanceThresholds(80, 101, null)).toEqual([])
    expect(advanceThresholds(80, 102, null)).toEqual(['range 2 discards outcomes'])
  })
})
