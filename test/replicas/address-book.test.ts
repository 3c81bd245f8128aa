import { expect, test } from 'vitest'
import type { NodeId, RangeId, ReplicaId } from '../../src/base/ids.js'
import { unknownRange } from '../../src/replicas/factory.js'
import { AddressBook } from '../../src/replicas/index/address-book.js'

test('a replica is no longer heard once its removal is applied', () => {
  const voter = { replica: 1 as ReplicaId, node: 7 as NodeId, role: 'voter' } as const
  let descriptor = { ...unknownRange(2 as RangeId).descriptor, replicas: [voter], nextReplica: 2 as ReplicaId }
  const book = new AddressBook(() => descriptor)
  expect(book.hears(voter.replica, voter.node)).toBe(true)
  descriptor = { ...descriptor, replicas: [] }
  book.applied()
  expect(book.nodeOf(voter.replica)).toBeNull()
  expect(book.hears(voter.replica, voter.node)).toBe(false)
})
