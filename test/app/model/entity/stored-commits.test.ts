import { expect, it } from 'vitest'
import {
  type CommitCause,
  fromStoredCommit,
  type StoredCommit,
  toStoredCommit,
} from '../../../../src/app/model/entity/log/commit.js'

const call = { id: 'c1', name: 'add', caller: null }
const source = { revision: 3, timeMs: 1 }
const erased = { calls: [7], afterMs: 0, version: 9 }

/** Existing logs have these fields, so they must never change. */
const CAUSES: [cause: CommitCause, fields: Partial<StoredCommit>][] = [
  [{ kind: 'call', call }, { call }],
  [{ kind: 'timer', name: 'hold:42' }, { fired: 'hold:42' }],
  [{ kind: 'tick' }, { ticked: true }],
  [{ kind: 'settlement', messageId: 'm', isDiscarded: false }, { settled: 'm' }],
  [
    { kind: 'settlement', messageId: 'm', isDiscarded: true },
    { settled: 'm', isDiscarded: true },
  ],
  [{ kind: 'connect', caller: 'ann' }, { connected: 'ann' }],
  [{ kind: 'disconnect', caller: 'ann' }, { disconnected: 'ann' }],
  [{ kind: 'presenceCleared' }, { presenceCleared: true }],
  [{ kind: 'restore', source }, { restored: source }],
  [{ kind: 'rebuild' }, { rebuilt: true }],
  [{ kind: 'erasure', erased }, { erased }],
  [{ kind: 'maintenance' }, {}],
]

it.each(CAUSES)('the cause %j is stored as %j', (cause, fields) => {
  expect(toStoredCommit({ timeMs: 5, cause })).toStrictEqual({ timeMs: 5, ...fields })
})

it.each(CAUSES)('the cause %j is read from %j', (cause, fields) => {
  expect(fromStoredCommit({ timeMs: 5, ...fields })).toStrictEqual({ timeMs: 5, cause })
})

it('a stored commit keeps its timers and the order of its fields through both conversions', () => {
  const stored: StoredCommit = {
    timeMs: 5,
    call,
    timers: [
      ['a', 9],
      ['b:1', null],
    ],
    events: [['added', 1]],
    outcome: {},
    wakeAt: 0,
  }
  expect(Object.entries(toStoredCommit(fromStoredCommit(stored)))).toStrictEqual(Object.entries(stored))
})
