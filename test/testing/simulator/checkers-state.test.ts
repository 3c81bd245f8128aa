import { describe, expect, it } from 'vitest'
import type { Descriptor } from '../../../src/common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, ReplicaId, Term, Version } from '../../../src/common/base/ids.js'
import type { RequestOrigin } from '../../../src/common/protocol/origin.js'
import { SessionTable } from '../../../src/store/kv/sessions.js'
import type { AppliedEntry } from '../../../src/store/kv/state-machine.js'
import type { Outcome, StateRecord } from '../../../src/store/kv/types.js'
import { recordKey } from '../../../src/store/storage/state/keys.js'
import type { Wal, WalItem } from '../../../src/store/storage/types.js'
import { CallChecker } from '../../../src/testing/simulator/checkers/calls.js'
import { DurabilityChecker } from '../../../src/testing/simulator/checkers/durability.js'
import { LogChecker } from '../../../src/testing/simulator/checkers/logs.js'
import { RecordsModel } from '../../../src/testing/simulator/checkers/records.js'
import { SessionTableChecker } from '../../../src/testing/simulator/checkers/session-tables.js'
import { Violations } from '../../../src/testing/simulator/checkers/violations.js'
import { WriteAheadChecker } from '../../../src/testing/simulator/checkers/write-ahead.js'
import { previous } from '../../support/change-log.js'

function newViolations(): Violations {
  return new Violations(() => {})
}

const NODE = 1 as never

function entryOf(parts: Partial<AppliedEntry>): AppliedEntry {
  return {
    records: [],
    changeLog: null,
    outcomes: [],
    split: null,
    hasAbsorbed: false,
    replicas: null,
    digest: null,
    ...parts,
  }
}

function record(key: string, version: number, text: string | null): StateRecord {
  return { key, version, codec: 'utf8', value: text === null ? null : Buffer.from(text) } as unknown as StateRecord
}

/** A model of what ranges have written. */
function modelOf(...written: readonly (readonly [range: number, ...records: StateRecord[]])[]): RecordsModel {
  const model = new RecordsModel(newViolations())
  for (const [range, ...records] of written) model.onApplied(range as never, entryOf({ records }), 0)
  return model
}

describe('the outcomes in a session table', () => {
  const request = (sequence: number, lowest: number, version: number): { origin: RequestOrigin; outcome: Outcome } => ({
    origin: { session: 's', sequence, lowestPending: lowest, firstSent: 0 } as unknown as RequestOrigin,
    outcome: { kind: 'written', version, results: [] } as unknown as Outcome,
  })
  const requests = [request(1, 1, 10), request(3, 1, 20), request(4, 3, 30)]

  function setUp() {
    const violations = newViolations()
    const checker = new SessionTableChecker(violations)
    requests.forEach((outcome, at) => {
      const changeLog = { previous, timestamp: outcome.outcome as never, outcomes: [outcome], changes: [] }
      checker.onApplied({ range: 2, index: at + 1 } as never, entryOf({ changeLog }))
    })
    const check = (sessions: SessionTable, { range = 2, applied = 3 } = {}) =>
      checker.check(NODE, { range, applied, stateEpoch: 0, machine: { sessions } } as never)
    return { violations, checker, check }
  }

  function tableOf(...remembered: typeof requests): SessionTable {
    const table = new SessionTable()
    for (const { origin, outcome } of remembered) table.record(origin, outcome)
    return table
  }

  it('cover all executed requests, except those that the client has finished or that have expired', () => {
    const { violations, check } = setUp()
    check(tableOf(...requests))
    check(tableOf(...requests.slice(0, 2)), { applied: 2 })
    const old = tableOf(...requests)
    old.raiseThreshold(25 as Version)
    check(old)
    expect(violations.messages).toEqual([])
  })

  it('are reported if some or all are missing', () => {
    const { violations, check } = setUp()
    check(tableOf(requests[0]!, requests[2]!))
    check(new SessionTable())
    expect(violations.messages).toEqual([
      'node 1 at entry 3 of range 2 has outcomes 4 (lowestPending 3) for session s; expected outcomes 3, 4 (lowestPending 3)',
      'node 1 at entry 3 of range 2 has nothing for session s; expected outcomes 3, 4 (lowestPending 3)',
    ])
  })

  it('are inherited by the child range of a split', () => {
    const { violations, checker, check } = setUp()
    const split = { bookkeeping: { descriptor: { range: 5 } } } as never
    checker.onApplied({ range: 2, index: 4 } as never, entryOf({ split }))
    check(tableOf(...requests), { range: 5, applied: 1 })
    expect(violations.messages).toEqual([])
    check(new SessionTable(), { range: 5, applied: 1 })
    expect(violations.messages).toHaveLength(1)
  })

  it('are checked once for each new table', () => {
    const { violations, checker } = setUp()
    const replica = (stateEpoch: number) =>
      ({ range: 2, applied: 3, stateEpoch, machine: { sessions: new SessionTable() } }) as never
    checker.checkIfNew(NODE, replica(0))
    checker.checkIfNew(NODE, replica(0))
    expect(violations.messages).toHaveLength(1)
    checker.checkIfNew(NODE, replica(1))
    expect(violations.messages).toHaveLength(2)
    checker.onRestart(NODE)
    checker.checkIfNew(NODE, replica(0))
    expect(violations.messages).toHaveLength(3)
  })
})

describe('a page of a scan', () => {
  const written = [
    record('a', 1, 'o'),
    record('b', 2, 'x'),
    record('a', 3, 'p'),
    record('c', 4, 'y'),
    record('b', 5, null),
  ]

  function scanned(at: number, rows: readonly StateRecord[], seen: number | null = null): readonly string[] {
    const violations = newViolations()
    const checker = new CallChecker(violations, modelOf([2, ...written]), (name) => name as never)
    checker.onScanPage({ client: 1, span: { start: 'a', end: 'c' }, at, rows, seen } as never)
    return violations.messages
  }

  it('shows what was written to its span up to its version', () => {
    expect(scanned(2, [written[0]!, written[1]!])).toEqual([])
    expect(scanned(4, [written[2]!, written[1]!])).toEqual([])
    expect(scanned(5, [written[2]!])).toEqual([])
  })

  it('from any replica is at least as new as what the client has seen', () => {
    expect(scanned(5, [written[2]!], 5)).toEqual([])
    expect(scanned(4, [written[2]!, written[1]!], 5)).toEqual([
      'client 1 had seen version 5 and received a page at version 4',
    ])
  })

  it('is reported if it contains later records, or lacks some', () => {
    expect(scanned(2, [written[2]!, written[1]!])).toEqual([
      'client 1 scanned at version 2 and received "a" of version 3; expected version 1',
    ])
    expect(scanned(2, [written[0]!])).toEqual(['client 1 scanned at version 2 and did not receive "b" of version 2'])
    expect(scanned(5, [written[2]!, written[1]!])[0]).toContain('received "b" of version 2')
  })
})

describe('removed replica ids', () => {
  it('are reported if they are forgotten after a restart', () => {
    const violations = newViolations()
    const checker = new LogChecker(violations)
    const reopened = (minReplicaId: number) =>
      checker.onWalOpened(NODE, { recovered: new Map(), tombstones: new Map([[2, minReplicaId]]) } as unknown as Wal)
    const tombstone = (minReplicaId: number) => [{ kind: 'tombstone', range: 2, minReplicaId }] as unknown as WalItem[]
    checker.onWalWrite(NODE, tombstone(4))()
    checker.onWalWrite(NODE, tombstone(5))
    reopened(4)
    expect(violations.messages).toEqual([])
    reopened(3)
    expect(violations.messages[0]).toContain('minimum replica id of 3 for range 2; it had made 4 durable')
  })
})

describe('a replica whose log is deleted', () => {
  const voters = [1, 2, 3].map((node) => ({ node, replica: node, role: 'voter' }))
  const descriptor = {
    range: 2,
    replicas: [...voters, { node: 3, replica: 4, role: 'learner' }],
  } as unknown as Descriptor

  function setUp() {
    const violations = newViolations()
    const logs = { isDurable: () => true, wasDurable: () => true, minReplicaId: () => 0 as ReplicaId }
    const checker = new DurabilityChecker(violations, logs)
    checker.onCommitted({ index: 5 as LogIndex, term: 1 as Term, descriptor })
    return { violations, checker }
  }

  it('may be a voter that lost data, or a removed replica', () => {
    const { violations, checker } = setUp()
    checker.onDataLost(3 as NodeId)
    checker.onTombstone(3 as NodeId, 2 as RangeId, 4 as ReplicaId)
    const without = { ...descriptor, replicas: descriptor.replicas.filter(({ replica }) => replica !== 2) }
    checker.onCommitted({ index: 6 as LogIndex, term: 1 as Term, descriptor: without })
    checker.onTombstone(2 as NodeId, 2 as RangeId, 3 as ReplicaId)
    expect(violations.messages).toEqual([])
  })

  it('is reported only if it has a checkpointed state, because a child without one depends on its parent', () => {
    const { violations, checker } = setUp()
    const log = new LogChecker(violations, undefined, (...tombstoned) => checker.onTombstone(...tombstoned))
    const wrote = (item: object) => log.onWalWrite(3 as NodeId, [{ range: 2, ...item }] as unknown as WalItem[])()
    const checkpointOf = (storages: object[]) => ({ replica: 3, truncated: { index: 0, term: 0 }, storages })
    wrote({ kind: 'entries', entries: [{ index: 1, term: 1, kind: 'commands', payload: new Uint8Array() }] })
    wrote({ kind: 'tombstone', minReplicaId: 4 })
    wrote({ kind: 'checkpoint', checkpoint: checkpointOf([]) })
    wrote({ kind: 'tombstone', minReplicaId: 4 })
    expect(violations.messages).toEqual([])
    wrote({ kind: 'checkpoint', checkpoint: checkpointOf([{ storage: 1 }]) })
    wrote({ kind: 'tombstone', minReplicaId: 4 })
    expect(violations.messages).toEqual(['node 3 deletes replica 3 of range 2, a voter that has not lost data'])
  })

  it('may not be a voter that lost nothing', () => {
    const { violations, checker } = setUp()
    checker.onTombstone(3 as NodeId, 2 as RangeId, 4 as ReplicaId)
    expect(violations.messages).toEqual(['node 3 deletes replica 3 of range 2, a voter that has not lost data'])
  })
})

describe('the write-ahead rule', () => {
  const keyOf = (key: string, version: number, storage = 1) => recordKey(storage as never, key, version as Version)
  const replica = (range: number, start: string, end: string | null, applied: number) =>
    ({
      range,
      applied,
      appliedTerm: 1,
      descriptor: { span: { start, end } },
      storages: [{ storage: 1, span: { start, end } }],
    }) as never

  /** In every range, entries up to `durable` are on disk. */
  function setUp({ durable }: { durable: number }) {
    const violations = newViolations()
    const checker = new WriteAheadChecker(violations, { isDurable: (_node, _range, { index }) => index <= durable })
    checker.onApplied({ range: 2, index: 1, term: 1 } as never, [record('a', 1, 'x')])
    checker.onApplied({ range: 2, index: 3, term: 1 } as never, [record('a', 7, 'y')])
    return {
      violations,
      stored: (...keys: Uint8Array[]) =>
        checker.onStateWrite(NODE, [replica(2, 'a', 'k', 4), replica(5, 'k', null, 9)], keys),
    }
  }

  it('accepts records whose entry is durable in the WAL, and records under a storage id that no replica uses', () => {
    const { violations, stored } = setUp({ durable: 3 })
    stored(keyOf('a', 1), keyOf('a', 7))
    stored(keyOf('a', 9, 8))
    expect(violations.messages).toEqual([])
  })

  it('reports records whose entry is not durable, including the entry being applied', () => {
    const { violations, stored } = setUp({ durable: 2 })
    stored(keyOf('a', 1), keyOf('a', 7))
    stored(keyOf('b', 8))
    stored(keyOf('k', 8))
    expect(violations.messages.map((text) => text.split(' before ')[1])).toEqual([
      'entry 3 of range 2 was durable in its WAL',
      'entry 4 of range 2 was durable in its WAL',
      'entry 9 of range 5 was durable in its WAL',
    ])
  })
})
