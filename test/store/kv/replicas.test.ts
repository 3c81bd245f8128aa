import { describe, expect, test } from 'vitest'
import type { ReplicaDescriptor } from '../../../src/common/base/descriptor.js'
import { isJoint } from '../../../src/common/base/descriptor.js'
import type { Generation, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import type { ReplicasCommand, SplitCommand } from '../../../src/store/kv/types.js'
import { bookkeeping, descriptor, digestOf, Harness, k, put, REPLICAS, v, writeAt } from './helpers.js'

/** `descriptor()` has the replicas 4, 2 and 9 on nodes 1, 3 and 2, epoch 3, next id 10. */
const change = (version: number, overrides: Partial<ReplicasCommand> = {}): ReplicasCommand => ({
  kind: 'replicas',
  version: v(version),
  epoch: 4,
  replicas: REPLICAS,
  nextReplica: 10 as ReplicaId,
  ...overrides,
})
const replica = (id: number, node: number, role: ReplicaDescriptor['role']): ReplicaDescriptor => ({
  replica: id as ReplicaId,
  node: node as NodeId,
  role,
})
const splitAt = (version: number): SplitCommand => ({
  kind: 'split',
  version: v(version),
  origin: null,
  generation: 1 as Generation,
  at: k('m'),
  child: 7 as RangeId,
})

describe('a membership change', () => {
  test('replaces the replicas and is reported; span and generation stay', () => {
    const range = new Harness()
    const replicas = [...REPLICAS, replica(10, 4, 'learner')]
    const applied = range.apply(change(1, { replicas, nextReplica: 11 as ReplicaId }))
    const expected = descriptor({ replicas, epoch: 4, nextReplica: 11 as ReplicaId })
    expect(applied).toMatchObject({ outcomes: [{ kind: 'done', version: 1 }], replicas: expected, changeLog: null })
    expect(range.machine.bookkeeping.descriptor).toEqual(expected)
    expect(range.apply(writeAt(2, [put('a', '1')])).outcomes[0]?.kind).toBe('written')
    expect(range.apply(change(3, { epoch: 5, replicas, nextReplica: 11 as ReplicaId })).replicas?.epoch).toBe(5)
  })

  test('is not reported by other commands', () => {
    const range = new Harness()
    expect(range.apply(writeAt(1, [put('a', '1')])).replicas).toBeNull()
    expect(range.apply(splitAt(2)).replicas).toBeNull()
  })

  test.each([
    ['with a stale epoch', { epoch: 3 }],
    ['that skips an epoch', { epoch: 5 }],
    ['that lowers nextReplica', { nextReplica: 9 as ReplicaId }],
    ['with a duplicate id', { replicas: [...REPLICAS, REPLICAS[0]!] }],
    ['that reuses a removed id', { replicas: [...REPLICAS, replica(5, 4, 'learner')] }],
    ['with an unallocated id', { replicas: [...REPLICAS, replica(10, 4, 'learner')] }],
    ['that moves a replica to another node', { replicas: [replica(4, 5, 'voter'), ...REPLICAS.slice(1)] }],
    ['that leaves no voters', { replicas: [replica(4, 1, 'outgoing'), replica(2, 3, 'learner')] }],
    ['without replicas', { replicas: [] }],
  ])('%s is invalid and changes nothing', (_, wrong) => {
    const range = new Harness()
    const applied = range.apply(change(1, wrong))
    expect(applied.outcomes[0]?.kind).toBe('invalid')
    expect(applied.replicas).toBeNull()
    expect(range.machine.bookkeeping.descriptor).toEqual(descriptor())
  })

  test('must be the only command of its entry, as Raft handles configurations per entry', () => {
    const range = new Harness()
    const applied = range.apply(change(1), writeAt(2, [put('a', '1')]))
    expect(applied.outcomes.map(({ kind }) => kind)).toEqual(['invalid', 'written'])
    expect(range.apply(writeAt(3, [put('a', '1')]), change(4)).replicas).toBeNull()
  })
})

describe('a split', () => {
  const joint = [replica(4, 1, 'voter'), replica(2, 3, 'outgoing'), replica(9, 2, 'incoming')]

  test('is rejected in a joint configuration, and succeeds afterwards', () => {
    const range = new Harness(bookkeeping({ descriptor: descriptor({ replicas: joint }) }))
    expect(isJoint(range.machine.bookkeeping.descriptor)).toBe(true)
    const applied = range.apply(splitAt(1))
    expect(applied.outcomes).toEqual([
      { kind: 'retryLater', reason: 'cannot split a range during a membership change' },
    ])
    expect(applied.split).toBeNull()
    range.apply(change(2, { replicas: [replica(4, 1, 'voter'), replica(9, 2, 'voter')] }))
    expect(range.apply(splitAt(3)).split).not.toBeNull()
  })

  test('gives the child the same roles under new ids, and the same GC threshold', () => {
    const range = new Harness(bookkeeping({ gcThreshold: v(1) }))
    const { bookkeeping: child } = range.apply(splitAt(2)).split!
    expect(child.descriptor.replicas).toEqual([
      replica(1, 1, 'voter'),
      replica(2, 3, 'voter'),
      replica(3, 2, 'learner'),
    ])
    expect([child.descriptor.epoch, child.descriptor.nextReplica, child.gcThreshold]).toEqual([0, 4, 1])
  })
})

describe('the GC threshold', () => {
  test('is raised by command and never lowered', () => {
    const range = new Harness()
    expect(range.machine.bookkeeping.gcThreshold).toBe(0)
    range.apply({ kind: 'gcThreshold', version: v(10), threshold: v(8) })
    expect(range.machine.bookkeeping.gcThreshold).toBe(8)
    const { outcomes } = range.apply({ kind: 'gcThreshold', version: v(11), threshold: v(5) })
    expect([outcomes, range.machine.bookkeeping.gcThreshold]).toEqual([[{ kind: 'done', version: 11 }], 8])
  })

  test("can't be in the future", () => {
    const range = new Harness()
    expect(range.apply({ kind: 'gcThreshold', version: v(10), threshold: v(11) }).outcomes[0]?.kind).toBe('invalid')
    expect(range.apply({ kind: 'gcThreshold', version: v(12), threshold: v(Number.NaN) }).outcomes[0]?.kind).toBe(
      'invalid',
    )
    expect(range.machine.bookkeeping.gcThreshold).toBe(0)
    range.apply({ kind: 'gcThreshold', version: v(13), threshold: v(13) })
    expect(range.machine.bookkeeping.gcThreshold).toBe(13)
  })
})

describe('a digest', () => {
  test('covers all writes up to and including its entry', () => {
    const range = new Harness()
    expect(range.apply({ kind: 'digest', version: v(1) }).digest).toBe(0)
    expect(range.apply(writeAt(2, [put('a', '1')])).digest).toBeNull()
    const applied = range.apply(
      writeAt(3, [put('b', '1')]),
      { kind: 'digest', version: v(4) },
      writeAt(5, [put('c', '1')]),
    )
    const written = ['a', 'b', 'c'].map((key, at) => {
      const version = [2, 3, 5][at]!
      return digestOf({ key: k(key), version, codec: 'utf8', value: Uint8Array.from(Buffer.from('1')) })
    })
    expect(applied.digest).toBe(written.reduce((sum, each) => (sum + each) % 2 ** 48, 0))
    expect(applied).toMatchObject({
      outcomes: [{ kind: 'written' }, { kind: 'done', version: 4 }, { kind: 'written' }],
    })
    expect(applied.digest).toBe(range.machine.bookkeeping.digest)
  })
})
