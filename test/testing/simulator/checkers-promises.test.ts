import { describe, expect, it } from 'vitest'
import type { Descriptor, ReplicaRole } from '../../../src/common/base/descriptor.js'
import type { AppliedEntry, JournalRecord, StateRecord } from '../../../src/store/kv/types.js'
import type { PeerMessage } from '../../../src/store/replicas/ports.js'
import { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import { DurabilityChecker } from '../../../src/testing/simulator/checkers/durability.js'
import { FloorChecker } from '../../../src/testing/simulator/checkers/floors.js'
import { QueueChecker } from '../../../src/testing/simulator/checkers/queues.js'
import { RecordsModel } from '../../../src/testing/simulator/checkers/records.js'
import { SessionChecker } from '../../../src/testing/simulator/checkers/sessions.js'
import { checkStored } from '../../../src/testing/simulator/checkers/stored.js'
import { TermChecker } from '../../../src/testing/simulator/checkers/terms.js'
import { VersionChecker } from '../../../src/testing/simulator/checkers/versions.js'
import { Violations } from '../../../src/testing/simulator/checkers/violations.js'
import type { EndedCall } from '../../../src/testing/simulator/workload/history.js'

function violations(): Violations {
  return new Violations(() => {})
}

function message(type: string, from: number, to: number, term: number, more: object = {}): PeerMessage {
  return { type, range: 2, from, to, term, ...more } as unknown as PeerMessage
}

describe('votes and terms', () => {
  it('accepts one vote per term, repeated or not', () => {
    const found = violations()
    const checker = new TermChecker(found)
    checker.sent([message('vote', 1, 2, 5), message('vote', 1, 3, 5)])
    checker.sent([message('voteReply', 2, 1, 5, { granted: true }), message('voteReply', 2, 3, 5, { granted: false })])
    checker.sent([message('voteReply', 2, 1, 5, { granted: true }), message('voteReply', 2, 3, 6, { granted: true })])
    expect(found.found).toEqual([])
  })

  it('reports a replica that votes twice in a term', () => {
    const found = violations()
    const checker = new TermChecker(found)
    checker.sent([message('voteReply', 2, 1, 5, { granted: true }), message('voteReply', 2, 3, 5, { granted: true })])
    expect(found.found).toEqual(['replica 2 of range 2 voted for 1 and for 3 in term 5'])
  })

  it('reports a candidate that also votes for another one', () => {
    const found = violations()
    const checker = new TermChecker(found)
    checker.sent([message('vote', 2, 1, 5), message('voteReply', 2, 3, 5, { granted: true })])
    expect(found.found).toEqual(['replica 2 of range 2 voted for 2 and for 3 in term 5'])
  })

  it('reports a term that goes back', () => {
    const found = violations()
    const checker = new TermChecker(found)
    checker.sent([message('heartbeat', 2, 1, 5), message('append', 2, 1, 4)])
    expect(found.found).toEqual(['replica 2 of range 2 went back from term 5 to 4'])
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
    const found = violations()
    const holds = (node: number) => holders.has(node)
    const checker = new DurabilityChecker(found, {
      holds,
      held: (node: number) => holds(node) || forgotten.includes(node),
      lowest: () => 0,
    } as unknown as ConstructorParameters<typeof DurabilityChecker>[1])
    const commit = (of: Descriptor) => checker.committed({ index: 7, term: 3, descriptor: of } as never)
    return { found, checker, commit }
  }

  it('reports an entry that is applied before it is durable on a majority of the voters', () => {
    const { found, commit } = checkerOver(new Set([1]))
    commit(three)
    expect(found.found).toHaveLength(1)
    expect(found.found[0]).toContain('entry 7 of term 3 of range 2 was applied when [replica 1 on node 1] of')
  })

  it('does not count learners', () => {
    const { found, commit } = checkerOver(new Set([1, 4, 5]))
    commit(descriptor('voter', 'voter', 'voter', 'learner', 'learner'))
    expect(found.found).toHaveLength(1)
  })

  it('requires both majorities during a joint configuration', () => {
    const joint = descriptor('voter', 'outgoing', 'outgoing', 'incoming', 'incoming')
    const whole = checkerOver(new Set([1, 2, 4]))
    whole.commit(joint)
    expect(whole.found.found).toEqual([])
    const half = checkerOver(new Set([1, 4, 5]))
    half.commit(joint)
    expect(half.found.found).toHaveLength(1)
  })

  it('counts a copy that was acknowledged but lost since', () => {
    const { found, commit } = checkerOver(new Set([1]), [2])
    commit(three)
    expect(found.found).toEqual([])
  })

  it('reports, at any later time, a majority without the entry that could elect a leader', () => {
    const holders = new Set([1, 2])
    const { found, checker, commit } = checkerOver(holders)
    commit(three)
    checker.look()
    expect(found.found).toEqual([])
    holders.delete(2)
    checker.look()
    expect(found.found).toHaveLength(1)
    expect(found.found[0]).toContain('is missing on a majority: [replica 2 on node 2, replica 3 on node 3]')
  })

  it('ignores a node that lost data and no longer votes', () => {
    const holders = new Set([1, 2])
    const { found, checker, commit } = checkerOver(holders)
    commit(three)
    holders.delete(2)
    checker.forgot(2 as never)
    checker.look()
    expect(found.found).toEqual([])
  })

  it('a node that lost data of a range counts as having lost data of the child range of a split', () => {
    const holders = new Set([1, 2])
    const { found, checker, commit } = checkerOver(holders)
    commit(three)
    checker.forgot(3 as never)
    const child = { ...three, range: 9 } as unknown as Descriptor
    checker.split(three, child)
    commit(child)
    holders.delete(2)
    checker.look()
    expect(found.found.some((text) => text.includes('range 9'))).toBe(false)
  })
})

describe("a session's requests are executed once", () => {
  const told = (kind: string, session: string, ...sequences: number[]): JournalRecord =>
    ({ outcomes: sequences.map((sequence) => ({ origin: { session, sequence }, outcome: { kind } })) }) as never
  const journal = (session: string, ...sequences: number[]) => told('written', session, ...sequences)

  it('reports a request that is executed by two entries, also of two ranges', () => {
    const found = violations()
    const checker = new SessionChecker(found)
    checker.applied({ range: 2, index: 1 } as never, journal('s', 1, 2))
    checker.applied({ range: 2, index: 2 } as never, journal('t', 1))
    expect(found.found).toEqual([])
    checker.applied({ range: 3, index: 2 } as never, journal('s', 2))
    expect(found.found).toEqual(['request 2 of session s was executed by entry 1 of range 2 and by entry 2 of range 3'])
  })

  it('reports a request that is executed, in any range, after it was rejected as overtaken', () => {
    const found = violations()
    const checker = new SessionChecker(found)
    checker.applied({ range: 2, index: 1 } as never, journal('s', 1))
    checker.applied({ range: 2, index: 2 } as never, told('overtaken', 's', 1, 2))
    checker.applied({ range: 3, index: 2 } as never, told('overtaken', 's', 2))
    expect(found.found).toEqual([])
    checker.applied({ range: 3, index: 3 } as never, journal('s', 2))
    expect(found.found).toEqual([
      'request 2 of session s was executed by no entry, since it was overtaken and by entry 3 of range 3',
    ])
  })
})

describe('queues are bounded', () => {
  it('reports a length above the bound, and a negative one', () => {
    const found = violations()
    const checker = new QueueChecker(found)
    checker.saw(1 as never, [{ name: 'reads', length: 10, bound: 10 }])
    expect(found.found).toEqual([])
    checker.saw(1 as never, [{ name: 'reads', length: 11, bound: 10 }])
    checker.saw(1 as never, [{ name: 'reads', length: -1, bound: 10 }])
    expect(found.found).toEqual([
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
    const found = violations()
    const checker = new VersionChecker(found)
    checker.saw(saw(1, [1, 5], 20))
    checker.saw(saw(2, [4, 6], 10))
    checker.saw(saw(1, [7, 8], 20))
    checker.saw(saw(1, [9, 10], 5, 'other'))
    expect(found.found).toEqual([])
  })

  it('reports an older version seen by the same client, or by another one', () => {
    for (const client of [1, 2]) {
      const found = violations()
      const checker = new VersionChecker(found)
      checker.saw(saw(1, [1, 2], 20))
      checker.saw(saw(client, [3, 4], 19))
      expect(found.found).toHaveLength(1)
      expect(found.found[0]).toContain(`client ${client} saw k at version 19`)
    }
  })
})

const record = (key: string, version: number, text: string | null): StateRecord =>
  ({ key, version, codec: 'utf8', value: text === null ? null : Buffer.from(text) }) as unknown as StateRecord

function entry(...records: StateRecord[]): AppliedEntry {
  return { records, journal: null, outcomes: [], split: null, replicas: null, digest: null }
}

describe('the digest of a range compared to the model', () => {
  it('reports a digest that is not the sum over the written records', () => {
    const found = violations()
    const model = new RecordsModel(found)
    model.applied(2 as never, entry(record('a', 1, 'x')), 12345)
    expect(found.found[0]).toContain('range 2 has digest 12345')
  })

  it('reports two values with the same key and version', () => {
    const found = violations()
    const model = new RecordsModel(found)
    model.applied(2 as never, entry(record('a', 1, 'x'), record('a', 1, 'y')), 0)
    expect(found.found[0]).toContain('two records of "a" under version 1')
  })

  it('returns what a read at a version finds', () => {
    const model = new RecordsModel(violations())
    model.applied(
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
  let moment = 0
  const call = (parts: object): EndedCall =>
    ({ client: 1, key: 'a', invoke: ++moment, complete: ++moment, status: 'ok', ...parts }) as unknown as EndedCall
  const put = (key: string, value: string, version?: number, status = 'ok') =>
    call({ op: 'put', key, value, status, ...(version === undefined ? {} : { version }) })
  const get = (key: string, result: string | null, version: number) => call({ op: 'get', key, result, version })

  function checked(...records: StateRecord[]) {
    const found = violations()
    const model = new RecordsModel(new Violations(() => {}))
    model.applied(2 as never, entry(...records), 0)
    return { found, checker: new CallChecker(found, model, (name) => name as never) }
  }

  it('accepts correct results', () => {
    const { found, checker } = checked(record('a', 1, 'x'), record('a', 2, null))
    checker.ended([put('a', 'x', 1)], false)
    checker.ended([get('a', 'x', 1)], false)
    checker.ended([call({ op: 'delete', result: true, version: 2 })], false)
    checker.ended([get('a', null, 0)], false)
    checker.finish(['a'])
    expect(found.found).toEqual([])
  })

  it('reports an acknowledged write that is absent or different', () => {
    const { found, checker } = checked(record('a', 1, 'x'))
    checker.ended([put('a', 'x', 5)], false)
    checker.ended([put('a', 'y', 1)], false)
    expect(found.found[0]).toContain('was told that a = x is written under version 5; there is undefined')
    expect(found.found.some((text) => text.includes('a = y is written under version 1; there is x'))).toBe(true)
  })

  it('reports an acknowledged delete without a tombstone', () => {
    const { found, checker } = checked(record('a', 1, 'x'))
    checker.ended([call({ op: 'delete', result: true, version: 2 })], false)
    expect(found.found[0]).toContain('a = null is written under version 2; there is undefined')
  })

  it('reports a read of a value that was not written', () => {
    const { found, checker } = checked(record('a', 1, 'x'))
    checker.ended([get('a', 'y', 1)], false)
    expect(found.found).toEqual(['client 1 read a = y at version 1; written there was x'])
  })

  it('reports a partly visible batch in reads of one snapshot, but not in separate reads', () => {
    const { found, checker } = checked(
      record('a', 1, 'o'),
      record('b', 1, 'o'),
      record('a', 2, 'x'),
      record('b', 2, 'x'),
    )
    const [one, other] = [put('a', 'x', 2), put('b', 'x', 2)]
    checker.ended([{ ...one, version: undefined } as never, { ...other, version: undefined } as never], false)
    const half = [get('a', 'x', 2), { ...get('b', 'o', 1) }]
    checker.ended(half, false)
    expect(found.found).toEqual([])
    checker.ended(half, true)
    expect(found.found).toEqual(['client 1 saw half a batch: a = x at version 2, b at version 1'])
  })

  it('treats reads that continue at one version as one snapshot, also across calls', () => {
    const { found, checker } = checked(record('a', 2, 'x'), record('b', 1, 'o'), record('b', 2, 'x'))
    const later = get('b', 'o', 1)
    checker.ended([put('a', 'x', 2), put('b', 'x', 2)], false)
    checker.ended([get('a', 'x', 2)], true)
    checker.ended([later], false)
    expect(found.found).toEqual([])
    checker.ended([later], 'goes on')
    expect(found.found).toEqual(['client 1 saw half a batch: a = x at version 2, b at version 1'])
  })

  it.each([
    { seen: 1, version: 1, holds: true },
    { seen: 1, version: 2, holds: true },
    { seen: 2, version: 1, holds: false },
    { seen: 3, version: 0, holds: true },
    { seen: 3, version: 2, holds: false },
  ])('requires a follower read to include what the client has seen: seen $seen, read at $version', ({ seen, version, holds }) => {
    const { found, checker } = checked(record('a', 1, 'o'), record('a', 2, 'x'), record('a', 3, null))
    const result = version === 0 ? null : version === 1 ? 'o' : 'x'
    checker.followed([{ client: 1, key: 'a', result, version: version as never }], seen as never)
    expect(found.found).toHaveLength(holds ? 0 : 1)
  })

  it.each([
    ['a write', (version: number) => [put('a', 'x', version)]],
    ['a read', (version: number) => [get('a', 'x', version)]],
  ])('reports a follower read that requests an older version than %s returned', (_, calls) => {
    const { found, checker } = checked(record('a', 2, 'x'))
    checker.ended(calls(2), false)
    const follow = (seen: number | null) =>
      checker.followed([{ client: 1, key: 'a', result: 'x', version: 2 as never }], seen as never)
    follow(2)
    follow(null)
    expect(found.found).toEqual([])
    follow(1)
    expect(found.found).toEqual(['client 1 has seen version 2 and asks for version 1 only'])
  })

  it('a version returned by a follower read constrains the next call, but not other keys of the same call', () => {
    const { found, checker } = checked(record('a', 2, 'x'), record('b', 1, 'y'))
    const reads = [
      { client: 1, key: 'a', result: 'x', version: 2 as never },
      { client: 1, key: 'b', result: 'y', version: 1 as never },
    ]
    checker.followed(reads, 1 as never)
    expect(found.found).toEqual([])
    checker.followed(reads, 1 as never)
    expect(found.found).toContain('client 1 has seen version 2 and asks for version 1 only')
  })

  it('expects only the puts of a mixed batch at the version of the batch', () => {
    const { found, checker } = checked(record('a', 2, 'x'), record('c', 1, 'o'))
    checker.ended([put('a', 'x', 2), call({ op: 'delete', key: 'b', result: false, version: 2 })], false)
    checker.ended([get('a', 'x', 2), get('b', null, 0)], true)
    expect(found.found.filter((text) => text.includes('half'))).toEqual([])
  })

  it('at the end: reports a stored key that no client wrote', () => {
    const { found, checker } = checked(record('a', 1, 'x'), record('a!', 1, 'x'))
    checker.ended([put('a', 'x', 1)], false)
    checker.finish(['a'])
    expect(found.found).toEqual(['"a!" is written, and nobody asked for it'])
  })

  it('reports a missing part of a batch, unless it was deleted since', () => {
    for (const deleted of [false, true]) {
      const gone = deleted ? [record('b', 3, null)] : []
      const { found, checker } = checked(record('a', 2, 'x'), record('b', 2, 'x'), ...gone)
      checker.ended([put('a', 'x', 2), put('b', 'x', 2)], false)
      checker.ended([get('a', 'x', 2), get('b', null, 0)], true)
      expect(found.found.filter((text) => text.includes('half a batch'))).toHaveLength(deleted ? 0 : 1)
    }
  })

  it('reports a read that misses an earlier write of its client, but not one of another client', () => {
    const { found, checker } = checked(record('a', 1, 'x'), record('a', 2, 'y'))
    checker.ended([put('a', 'x', 1)], false)
    const early = get('a', 'x', 1)
    const save = put('a', 'y', 2)
    checker.ended([save], false)
    // This read starts while the put is in progress.
    const late = { ...get('a', 'x', 1), invoke: save.invoke + 0.5 }
    checker.ended([early, { ...late, client: 2 }], false)
    expect(found.found).toEqual([])
    checker.ended([late], false)
    expect(found.found).toEqual(['client 1 read a of version 1; before that it had asked for version 2'])
  })

  it('at the end: reports an earlier put that was applied after a later one, even if its outcome is unknown', () => {
    const { found, checker } = checked(record('a', 1, 'new'), record('a', 2, 'old|xx'))
    const [old, newer] = [put('a', 'old', undefined, 'info'), put('a', 'new', 1)]
    checker.ended([newer], false)
    checker.ended([old], false)
    checker.finish(['a'])
    expect(found.found).toEqual(['client 1 asked for a=old before a=new, and it was written behind it'])
  })

  it('at the end: reports a write that was reported as failed, and one that no client requested', () => {
    const { found, checker } = checked(record('a', 1, 'x'), record('a', 2, 'y'))
    checker.ended([put('a', 'x', undefined, 'fail')], false)
    checker.finish(['a'])
    expect(found.found).toEqual([
      'a = x is written under version 1, by a call that failed',
      'a = y is written under version 2, by nobody',
    ])
  })

  it('at the end: reports a write of unknown outcome that was executed twice', () => {
    const { found, checker } = checked(record('a', 1, 'x'), record('a', 2, 'x'))
    checker.ended([put('a', 'x', undefined, 'info')], false)
    checker.finish(['a'])
    expect(found.found).toEqual(['a = x is written twice, again under version 2'])
  })

  it('at the end: reports a partly written batch', () => {
    const { found, checker } = checked(record('a', 1, 'x'))
    checker.ended([put('a', 'x', undefined, 'info'), put('b', 'x', undefined, 'info')], false)
    checker.finish(['a', 'b'])
    expect(found.found).toEqual(['half a batch is written: a = x under version 1, and not b'])
  })

  it('at the end: reports a tombstone that no client requested', () => {
    const { found, checker } = checked(
      record('a', 1, 'x'),
      record('a', 2, null),
      record('a', 3, 'y'),
      record('a', 4, null),
    )
    checker.ended([put('a', 'x', 1)], false)
    checker.ended([call({ op: 'delete', status: 'info' })], false)
    checker.ended([put('a', 'y', 3)], false)
    checker.finish(['a'])
    expect(found.found).toEqual(['a was deleted 2 times by 1 calls of unknown outcome'])
  })
})

describe('the stored records of a replica', () => {
  const stored = (rows: StateRecord[]) =>
    ({ scan: (_page: unknown, done: (rows: StateRecord[], next: null) => void) => done(rows, null) }) as never
  const span = { start: '', end: null }
  const replica = { range: 2, descriptor: { span }, storages: [{ storage: 1, span }], clock: 9 } as never

  function check(rows: StateRecord[]): readonly string[] {
    const found = violations()
    const model = new RecordsModel(violations())
    model.applied(
      2 as never,
      entry(record('a', 1, 'x'), record('a', 2, 'y'), record('b', 3, 'z'), record('c', 4, 'z')),
      0,
    )
    model.applied(2 as never, entry(record('c', 5, null)), 0)
    let ended = false
    checkStored('node 1', { replica, state: stored(rows) }, { model, violations: found }, () => {
      ended = true
    })
    expect(ended).toBe(true)
    return found.found
  }

  it('are accepted if they are the written ones', () => {
    expect(check([record('a', 2, 'y'), record('b', 3, 'z')])).toEqual([])
  })

  it('are reported if they are older, changed, deleted, never written or missing', () => {
    expect(check([record('a', 1, 'x'), record('b', 3, 'z')])[0]).toContain(
      'holds "a" at version 1; written was version 2',
    )
    expect(check([record('a', 2, '?'), record('b', 3, 'z')])).toHaveLength(1)
    expect(check([record('a', 2, 'y'), record('b', 3, 'z'), record('c', 4, 'z')])[0]).toContain('nothing that is left')
    expect(check([record('a', 2, 'y')])).toEqual(['range 2 on node 1 lacks "b" at version 3'])
  })
})

describe('retention of MVCC history and request outcomes', () => {
  /**
   * Advances the thresholds at minute 100 of a range that is written every minute and whose clock counts minutes.
   * Returns the violations.
   */
  const lets = (history: number, sessions: number, sessionsMs: number | null = 50) => {
    const found = violations()
    let minute = 0
    const checker = new FloorChecker(found, { historyMs: 20, sessionsMs }, () => minute)
    const apply = (floors: object) =>
      checker.applied({ range: 2, index: minute, clock: minute } as never, floors as never)
    for (; minute < 100; minute++) apply({ history: 0, sessions: 0 })
    apply({ history, sessions })
    return found.found.map((text) => text.replace(/ below.*/, ''))
  }

  it('reports data that is discarded before its retention has expired', () => {
    expect(lets(83, 56)).toEqual([])
    expect(lets(0, 0)).toEqual([])
    expect(lets(84, 57)).toEqual(['range 2 lets go of history', 'range 2 lets go of outcomes'])
  })

  it('allows outcomes of any age to be discarded if the session table may overflow', () => {
    expect(lets(80, 101, null)).toEqual([])
    expect(lets(80, 102, null)).toEqual(['range 2 lets go of outcomes'])
  })
})
