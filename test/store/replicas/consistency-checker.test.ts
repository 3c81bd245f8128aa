import { describe, expect, it } from 'vitest'
import type { ReplicaDescriptor } from '../../../src/common/base/descriptor.js'
import type { LogIndex, NodeId, RangeId, ReplicaId } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { ConsistencyChecker } from '../../../src/store/replicas/background/repair/consistency-checker.js'
import type { DigestMessage, PeerMessage } from '../../../src/store/replicas/base/ports.js'
import type { Replica } from '../../../src/store/replicas/replica/replica.js'

const range = 2 as RangeId
const replicas: readonly ReplicaDescriptor[] = [1, 2, 3].map((id) => ({
  replica: id as ReplicaId,
  node: id as NodeId,
  role: 'voter',
}))

/** The consistency checker of replica 1, with the messages that it sent and the divergences that it reported. */
function createFixture() {
  const sent: { to: NodeId; message: PeerMessage }[] = []
  const diverged: string[] = []
  const replica = { range, id: 1, applied: 7, hasState: true, descriptor: { replicas } } as unknown as Replica
  const digests = new ConsistencyChecker({
    limits,
    replicas: new Map([[range, replica]]),
    send: (to, message) => sent.push({ to, message }),
    markActive: () => {},
    onDivergence: (_, what) => diverged.push(what),
  })
  const receiveDigest = (from: number, digest: number, index = 7): void =>
    digests.onDigest({ type: 'digest', range, from, to: 1, index, digest } as unknown as DigestMessage)
  return { digests, replica, sent, diverged, receiveDigest }
}

describe('replicas that compare their digests', () => {
  it('send their digest at that entry to all others', () => {
    const { digests, replica, sent } = createFixture()
    digests.applied(replica, 42)
    const message = { type: 'digest', range, from: 1, index: 7 as LogIndex, digest: 42 }
    expect(sent).toEqual([
      { to: 2, message: { ...message, to: 2 } },
      { to: 3, message: { ...message, to: 3 } },
    ])
  })

  it('report divergence if a majority contradicts them, whichever digest arrives first', () => {
    const { digests, replica, receiveDigest, diverged } = createFixture()
    receiveDigest(2, 43)
    digests.applied(replica, 42)
    expect(diverged).toHaveLength(0)
    receiveDigest(3, 43)
    expect(diverged).toHaveLength(1)
  })

  it('report nothing if only one disagrees, all three differ, or the digest is for another entry', () => {
    const { digests, replica, receiveDigest, diverged } = createFixture()
    digests.applied(replica, 42)
    receiveDigest(2, 43)
    receiveDigest(2, 43)
    receiveDigest(3, 44)
    receiveDigest(3, 43, 6)
    expect(diverged).toHaveLength(0)
  })

  it('report nothing if they are in the majority', () => {
    const { digests, replica, receiveDigest, diverged } = createFixture()
    digests.applied(replica, 42)
    receiveDigest(2, 42)
    receiveDigest(3, 43)
    expect(diverged).toHaveLength(0)
  })
})
