import { describe, expect, it } from 'vitest'
import type { NodeId, Version } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import type { GetRequest } from '../../../src/common/protocol/requests.js'
import type { WeakRead } from '../../../src/common/protocol/weak-read.js'
import { leaseMsOf } from '../../../src/store/replicas/replica/lease.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'
import { Client, DATA, get, put } from '../../store/replicas/requests.js'

const NOTHING_SEEN = 0 as Version
const ELECTION_MS = limits.electionTicksMax * limits.tickMs

/**
 * A cluster in which the key `a` starts as 'before'. Reads go directly to a chosen node, bypassing the client's routing
 * and retries, and return the value, an error code, or 'nothing' if there is no reply.
 */
class ReadFixture {
  readonly cluster: SimCluster
  readonly db
  readonly #client = new Client()

  constructor(seed: number) {
    this.cluster = new SimCluster({ seed, freeze: true })
    this.db = this.cluster.client()
  }

  static async open(seed: number): Promise<ReadFixture> {
    const fixture = new ReadFixture(seed)
    await fixture.cluster.start()
    await fixture.put('before')
    await fixture.cluster.runFor(500)
    // A quiescent leader has no lease, so unquiesce the range with a read.
    await fixture.read(fixture.leader, { kind: 'leaderLease' })
    await fixture.cluster.runFor(10)
    return fixture
  }

  get leader(): NodeId {
    return this.cluster.leaderOf(DATA)!
  }

  get others(): readonly NodeId[] {
    return this.cluster.nodes.map(({ id }) => id).filter((id) => id !== this.leader)
  }

  put(value: string, db = this.db): Promise<{ version: number }> {
    return this.cluster.run(() => db.put('a', value, { codec: 'utf8' }))
  }

  /** Submits a get directly to one node, as a client that has seen version `seen`. */
  submit(node: NodeId, weak: WeakRead | undefined, options: { seen?: Version; timeoutMs?: number } = {}): GetRequest {
    const request: GetRequest = {
      ...get(['a'], { seen: options.seen ?? NOTHING_SEEN, timeoutMs: options.timeoutMs ?? 300 }),
      weak,
    }
    this.cluster.node(node).store!.submit([request], this.#client)
    return request
  }

  async answer(request: GetRequest, withinMs = 1_000): Promise<string | null> {
    await this.cluster.runWhile(() => this.#client.outcome(request) === 'nothing', withinMs)
    const outcome = this.#client.outcome(request)
    return outcome === 'rows' ? this.#client.values(request)[0]! : outcome
  }

  read(node: NodeId, weak: WeakRead | undefined, options: { seen?: Version } = {}): Promise<string | null> {
    return this.answer(this.submit(node, weak, options))
  }

  /** Cuts a node off from the other nodes; clients can still reach it. */
  isolate(node: NodeId): void {
    for (const { id } of this.cluster.nodes) if (id !== node) this.partition(node, id)
  }

  partition(one: NodeId, other: NodeId): void {
    const [a, b] = [this.cluster.node(one).endpoint, this.cluster.node(other).endpoint]
    this.cluster.network.block(a, b)
    this.cluster.network.block(b, a)
  }

  /** Writes through a node that is about to lead, and waits for the acknowledgement. */
  async putAt(node: NodeId, value: string): Promise<void> {
    const { raft } = this.cluster.node(node).store!.replica(DATA)!
    await this.cluster.runWhile(() => !raft.isReadyToServe(), ELECTION_MS)
    const request = put('a', value)
    this.cluster.node(node).store!.submit([request], this.#client)
    await this.cluster.runWhile(() => this.#client.outcome(request) === 'nothing', 1_000)
    expect(this.#client.outcome(request)).toBe('written')
  }

  /** Writes through the new leader that the other nodes have elected. */
  async putAtNewLeader(value: string, old: NodeId): Promise<void> {
    await this.cluster.runWhile(() => this.cluster.leaderOf(DATA) === old, 10 * ELECTION_MS)
    expect(this.leader).not.toBe(old)
    await this.put(value)
  }
}

const LEASE: WeakRead = { kind: 'leaderLease' }
const FOLLOWER: WeakRead = { kind: 'follower' }
const stale = (maxStaleMs: number): WeakRead => ({ kind: 'stale', maxStaleMs })

describe('a read under the leader lease', () => {
  it('needs no ReadIndex round: a just-partitioned leader answers it, but not a linearizable read', async () => {
    const fixture = await ReadFixture.open(1)
    const { leader } = fixture
    fixture.isolate(leader)
    const strong = fixture.submit(leader, undefined, { timeoutMs: 5_000 })
    expect(await fixture.read(leader, LEASE)).toBe('before')
    expect(await fixture.answer(strong, 100)).toBe('nothing')
  })

  it('is not answered after the lease has expired, when a new leader may have acknowledged writes', async () => {
    const fixture = await ReadFixture.open(2)
    const old = fixture.leader
    fixture.isolate(old)
    await fixture.putAtNewLeader('after', old)
    expect(await fixture.read(old, LEASE)).not.toBe('before')
  })

  it.each([
    { how: 'stopped', suspended: false },
    { how: 'suspended along with its monotonic clock', suspended: true },
  ])('is not answered by a leader that was $how while another was elected', async ({ suspended }) => {
    const fixture = await ReadFixture.open(3)
    const old = fixture.leader
    // No message from the new leader reaches the old one, which must notice the expiry itself when it resumes.
    fixture.isolate(old)
    fixture.cluster.pause(old, { suspended })
    await fixture.putAtNewLeader('after', old)
    const request = fixture.submit(old, LEASE)
    fixture.cluster.resume(old)
    expect(await fixture.answer(request)).not.toBe('before')
  })

  it('measures the lease from when a heartbeat was sent, so replies that arrive during a pause do not extend it', async () => {
    const fixture = await ReadFixture.open(16)
    const { leader: old, cluster } = fixture
    const { raft } = cluster.node(old).store!.replica(DATA)!
    expect(await fixture.read(old, LEASE)).toBe('before')
    expect(await cluster.runWhile(() => raft.readRounds.last === raft.readRounds.confirmed, 1_000)).toBe(true)
    cluster.pause(old)
    // Wait just long enough for the heartbeat replies to arrive.
    await cluster.runFor(10)
    fixture.isolate(old)
    await fixture.putAtNewLeader('after', old)
    cluster.resume(old)
    await cluster.runFor(2)
    expect(await fixture.read(old, LEASE)).not.toBe('before')
  })

  it('is not answered by a leader that has just transferred its leadership', async () => {
    const fixture = await ReadFixture.open(17)
    const { leader: old, cluster } = fixture
    const { raft, descriptor } = cluster.node(old).store!.replica(DATA)!
    const { replica, node: next } = descriptor.replicas.find(({ node }) => node !== old)!
    expect(raft.transferLeadership(replica)).toBe(true)
    // Isolate the old leader as soon as it has told its successor to campaign.
    await cluster.runWhile(() => cluster.node(next).store!.replica(DATA)!.raft.role === 'follower', 1_000)
    fixture.isolate(old)
    await fixture.putAt(next, 'after')
    expect(await fixture.read(old, LEASE)).not.toBe('before')
  })

  it('stays correct if a voter that confirmed the lease restarts, because the voter withholds its vote', async () => {
    const fixture = await ReadFixture.open(18)
    const { leader: old, cluster } = fixture
    const [voter, rival] = fixture.others as [NodeId, NodeId]
    // The rival is partitioned from the leader and keeps requesting votes. Only `voter` confirms the lease.
    fixture.partition(old, rival)
    await cluster.runFor(2 * ELECTION_MS)
    expect(fixture.leader).toBe(old)
    cluster.crash(voter)
    cluster.restart(voter)
    fixture.partition(old, voter)
    const elected = () => [voter, rival].find((id) => cluster.node(id).store?.replica(DATA)?.isLeader)
    await cluster.runWhile(() => elected() === undefined, leaseMsOf(limits))
    const successor = elected()
    if (successor !== undefined) await fixture.putAt(successor, 'after')
    expect(await fixture.read(old, LEASE)).not.toBe(successor === undefined ? 'after' : 'before')
  })

  it("falls back to ReadIndex if the lease is in doubt, as after a jump of the leader's clock", async () => {
    const fixture = await ReadFixture.open(4)
    const { leader } = fixture
    fixture.cluster.node(leader).jumpClock(3_600_000)
    expect(await fixture.read(leader, LEASE)).toBe('before')
    fixture.cluster.node(leader).jumpClock(-7_200_000)
    expect(await fixture.read(leader, LEASE)).toBe('before')
  })

  it('is rejected by a follower', async () => {
    const fixture = await ReadFixture.open(5)
    expect(await fixture.read(fixture.others[0]!, LEASE)).toBe('NOT_LEADER')
  })
})

describe('a follower read', () => {
  it('returns at least what the client has seen from any replica, even in an idle range', async () => {
    const fixture = await ReadFixture.open(6)
    const { version } = await fixture.put('mine')
    for (const { id } of fixture.cluster.nodes) {
      expect(await fixture.read(id, FOLLOWER, { seen: version as Version })).toBe('mine')
    }
    // The client may have seen a higher version in another range. The leader then appends an empty entry to reach it.
    const above = (version + 10_000) as Version
    for (const { id } of fixture.cluster.nodes) expect(await fixture.read(id, FOLLOWER, { seen: above })).toBe('mine')
  })

  it('may miss later writes of other clients', async () => {
    const fixture = await ReadFixture.open(7)
    const lagging = fixture.others[0]!
    fixture.isolate(lagging)
    await fixture.put('news')
    expect(await fixture.read(lagging, FOLLOWER)).toBe('before')
  })

  it('times out rather than return data older than the client has seen', async () => {
    const fixture = await ReadFixture.open(8)
    const lagging = fixture.others[0]!
    fixture.isolate(lagging)
    const { version } = await fixture.put('news')
    expect(await fixture.read(lagging, FOLLOWER, { seen: version as Version })).toBe('DEADLINE_EXCEEDED')
  })

  it('through the SDK sees the writes of the same client, whichever replica answers', async () => {
    const fixture = await ReadFixture.open(9)
    for (let at = 0; at < 20; at += 1) {
      await fixture.put(`value ${at}`)
      expect(await fixture.cluster.run(() => fixture.db.get('a', { consistency: 'follower' }))).toBe(`value ${at}`)
    }
  })

  it('continues while there is no leader', async () => {
    const fixture = await ReadFixture.open(10)
    const [survivor] = fixture.others
    for (const { id } of fixture.cluster.nodes) if (id !== survivor) fixture.cluster.crash(id)
    expect(await fixture.read(survivor!, FOLLOWER)).toBe('before')
  })
})

describe('a stale read', () => {
  it('is answered by a partitioned replica only within the staleness bound', async () => {
    const fixture = await ReadFixture.open(11)
    const lagging = fixture.others[0]!
    fixture.isolate(lagging)
    await fixture.put('news')
    expect(await fixture.read(lagging, stale(60_000))).toBe('before')
    await fixture.cluster.runFor(2_000)
    expect(await fixture.read(lagging, stale(1_000))).toBe('DEADLINE_EXCEEDED')
  })

  it('succeeds in a long-idle range, because the leader appends an empty entry', async () => {
    const fixture = await ReadFixture.open(12)
    await fixture.cluster.runFor(30_000)
    for (const { id } of fixture.cluster.nodes) expect(await fixture.read(id, stale(1_000))).toBe('before')
  })

  it.each([
    { how: 'stopped', suspended: false, outcome: 'DEADLINE_EXCEEDED' },
    { how: 'suspended along with its monotonic clock', suspended: true, outcome: 'UNAVAILABLE' },
  ])('respects the staleness bound on a replica that was $how', async ({ suspended, outcome }) => {
    const fixture = await ReadFixture.open(13)
    const lagging = fixture.others[0]!
    fixture.isolate(lagging)
    fixture.cluster.pause(lagging, { suspended })
    await fixture.put('news')
    await fixture.cluster.runFor(5_000)
    const request = fixture.submit(lagging, stale(1_000))
    fixture.cluster.resume(lagging)
    expect(await fixture.answer(request)).toBe(outcome)
  })

  it.each([-3_600_000, 3_600_000])(
    'respects the staleness bound when the clock of its node jumps by %i ms',
    async (jumpMs) => {
      const fixture = await ReadFixture.open(14)
      const lagging = fixture.others[0]!
      fixture.isolate(lagging)
      await fixture.put('news')
      await fixture.cluster.runFor(5_000)
      fixture.cluster.node(lagging).jumpClock(jumpMs)
      expect(await fixture.read(lagging, stale(1_000))).not.toBe('before')
    },
  )

  it('may return data older than the client has seen', async () => {
    const fixture = await ReadFixture.open(15)
    const lagging = fixture.others[0]!
    fixture.isolate(lagging)
    const { version } = await fixture.put('news')
    expect(await fixture.read(lagging, stale(60_000), { seen: version as Version })).toBe('before')
  })
})

describe('a clock that is set back', () => {
  it('does not make stale data look fresh, even if another follower is reachable', async () => {
    const fixture = await ReadFixture.open(13)
    const { cluster, leader } = fixture
    const [lagging] = fixture.others as [NodeId]
    const [one, other] = [cluster.node(lagging).endpoint, cluster.node(leader).endpoint]
    cluster.network.block(one, other)
    cluster.network.block(other, one)
    await fixture.put('news')
    await cluster.runFor(5_000)
    cluster.node(lagging).jumpClock(-3_600_000)
    await cluster.runFor(500)
    expect(await fixture.read(lagging, { kind: 'stale', maxStaleMs: 1_000 })).toBe('DEADLINE_EXCEEDED')
  })
})

describe('versions from a time when the clocks were ahead', () => {
  it('are accepted from clients after the clocks were corrected and all nodes restarted', async () => {
    const fixture = await ReadFixture.open(7)
    const { cluster } = fixture
    const restartAll = async (): Promise<void> => {
      for (const { id } of cluster.nodes) cluster.crash(id)
      for (const { id } of cluster.nodes) cluster.restart(id)
    }
    const jump = (ms: number): void => {
      for (const node of cluster.nodes) node.jumpClock(ms)
    }
    await restartAll()
    jump(3_600_000)
    await cluster.runFor(5_000)
    const ahead = await fixture.put('ahead')
    jump(-3_600_000)
    await restartAll()
    await cluster.runFor(5_000)
    const db = cluster.client()
    const [first, second] = [await fixture.put('right again', db), await fixture.put('and on', db)]
    expect(first.version).toBeGreaterThan(ahead.version)
    expect(second.version).toBeGreaterThan(first.version)
  })
})
