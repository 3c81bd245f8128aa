import { expect, test } from 'vitest'
import type { NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { placeholderBookkeeping } from '../../../src/store/replicas/node/state/factory.js'
import { AddressBook } from '../../../src/store/replicas/replica/address-book.js'

test('messages from a replica are ignored once its removal is applied', () => {
  const voter = { replica: 1 as ReplicaId, node: 7 as NodeId, role: 'voter' } as const
  let descriptor = {
    ...placeholderBookkeeping(2 as RangeId).descriptor,
    replicas: [voter],
    nextReplica: 2 as ReplicaId,
  }
  const book = new AddressBook(() => descriptor)
  expect(book.acceptSender(voter.replica, voter.node)).toBe(true)
  descriptor = { ...descriptor, replicas: [] }
  book.onDescriptorApplied()
  expect(book.nodeOf(voter.replica)).toBeNull()
  expect(book.acceptSender(voter.replica, voter.node)).toBe(false)
})

test('a sender is accepted even if a truncated entry assigned its id to another node', () => {
  const book = new AddressBook(() => placeholderBookkeeping(2 as RangeId).descriptor)
  const replica = 4 as ReplicaId
  book.onConfigurationAppended([{ replica, node: 5 as NodeId, role: 'learner' }])
  expect([book.acceptSender(replica, 6 as NodeId), book.nodeOf(replica)]).toEqual([true, 6])
})
