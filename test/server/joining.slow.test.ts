import { cp, readdir, rm } from 'node:fs/promises'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import { nodesTable, statusSummary } from '../../cli/output/status-tables.js'
import type { ClusterStatus, Holdfast } from '../../src/client/index.js'
import { initCluster } from '../../src/client/index.js'
import { forkNode } from '../../src/server/offline/fork.js'
import { rejoinNode } from '../../src/server/offline/rejoin.js'
import { callIdentify, callJoin } from '../../src/server/peers/peer-calls.js'
import { WAIT } from '../support/wait.js'
import { protoClient } from './proto-client.js'
import { rejectionOf, ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

describe('a cluster that starts with one node', () => {
  test('is reported as under-replicated until two more have joined', async () => {
    const first = await (await fixture.node()).start({ http: '127.0.0.1:0' })
    await fixture.init(first)
    const db = await fixture.connect([first])
    const untilUnderReplicated = (count: number) =>
      vi.waitFor(async () => {
        const metrics = await (await fetch(`http://${first.http}/metrics`)).text()
        const status = await db.cluster.status()
        expect(status.replication?.underReplicated).toHaveLength(count)
        expect(metrics).toContain(`\nholdfast_ranges_under_replicated ${count}\n`)
        return status
      }, WAIT)
    const alone = await untilUnderReplicated(2)
    expect(statusSummary(alone, null)).toContain(
      'Under-replicated: 2 ranges with fewer than 3 live replicas. Add 2 nodes',
    )
    expect(nodesTable(alone)).toMatch(/VERSION +DISK FREE\n.* \d+\.\d+\.\d+\S* +[\d.]+ ?[KMGT]iB/)
    for (let count = 0; count < 2; count++) await (await fixture.node([first.peer])).start()
    const { ranges } = await untilUnderReplicated(0)
    expect(ranges.map(({ replicas }) => replicas.length)).toEqual([3, 3])
  })

  describe('is copied, and while the original is down, the copy', () => {
    const shared = new ServerFixture()
    let original: TestNode
    beforeAll(async () => {
      original = (await shared.cluster(1))[0]!
      await (await shared.connect([original])).put('a', 'kept')
      await original.stop()
    })
    afterAll(() => shared.clear())

    async function newCopy(): Promise<TestNode> {
      const copy = await fixture.node()
      await cp(original.directory, copy.directory, { recursive: true })
      return copy
    }

    test('does not start at a new address, because it would repeat the work of the apps', async () => {
      const copy = await newCopy()
      await expect(copy.start()).rejects.toMatchObject({
        code: 'FAILED_PRECONDITION',
        message: expect.stringMatching(/but was started at .*holdfast node fork.*--moved/),
      })
    })

    test.each<[string, (copy: TestNode) => Promise<unknown>]>([
      ['with --moved', (copy) => copy.start({ moved: true })],
      ['after a fork', (copy) => forkNode({ dataDir: copy.directory, name: 'staging' }).then(() => copy.start())],
    ])('starts %s, and then restarts without a flag', async (_, start) => {
      const copy = await newCopy()
      await start(copy)
      await copy.stop()
      await copy.start()
      expect(await (await fixture.connect([copy])).get('a')).toBe('kept')
    })
  })

  test('keeps a replication factor of 1 that was asked for', async () => {
    const first = await (await fixture.node()).start()
    await initCluster(first.client, { replicas: 1 })
    expect((await (await fixture.connect([first])).cluster.placement()).settings.replicas).toBe(1)
  })
})

describe('a node that joins after init', () => {
  describe('and has no replicas', () => {
    // The fixture of the other tests is cleared after each of them.
    const shared = new ServerFixture()
    let joiner: TestNode
    let status: ClusterStatus
    let viaJoiner: Holdfast
    beforeAll(async () => {
      const nodes = await shared.cluster(3, ['m'])
      joiner = await shared.node([nodes[2]!.peer])
      await joiner.start()
      status = await waitUntilServing(await shared.connect(nodes), { nodes: 4, ranges: 3 })
      viaJoiner = await shared.connect([joiner])
    })
    afterAll(() => shared.clear())

    test('gets an id, and is listed', () => {
      const { nodes: listed, ranges } = status
      const own = listed.find(({ address }) => address === joiner.client)
      expect(own).toMatchObject({ id: joiner.id, up: true, replicas: 0, leaders: 0, pid: process.pid })
      for (const { replicas } of ranges) expect(replicas).not.toContain(joiner.id)
    })

    test('routes writes, reads and scans', async () => {
      await viaJoiner.put('a', 1)
      await viaJoiner.put('z', 2)
      expect(await viaJoiner.getMany(['a', 'z'])).toEqual([1, 2])
      const keys: unknown[] = []
      for await (const { key } of viaJoiner.scan()) keys.push(key)
      expect(keys).toEqual(['a', 'z'])
      expect(await viaJoiner.delete('a')).toMatchObject({ deleted: true })
    })

    test('routes a split', async () => {
      await viaJoiner.cluster.split('f')
      // The split takes effect immediately, but reaches the meta range a little later.
      const starts = await vi.waitFor(async () => {
        const found = (await viaJoiner.cluster.ranges()).map(({ start }) => start).slice(2)
        expect(found).toHaveLength(2)
        return found
      }, WAIT)
      expect(starts).toEqual(['f', 'm'])
    })

    test('serves unary calls', async () => {
      const call = protoClient(joiner.client, fixture)
      expect((await call('KeyValue', 'Put', { key: Buffer.from('u'), value: Buffer.from('v') })).error).toBeNull()
      expect((await call('KeyValue', 'Get', { key: Buffer.from('u') })).reply).toMatchObject({
        entry: { value: Buffer.from('v') },
      })
      expect((await call('Admin', 'Status', {})).reply).toMatchObject({ status: { node: { node: String(joiner.id) } } })
    })
  })

  test('does not allow the initial member to rejoin while it is needed for a majority', async () => {
    const [member] = await fixture.cluster(1)
    const joiner = await fixture.node([member!.peer])
    await joiner.start()
    await waitUntilServing(await fixture.connect([member!]), { nodes: 2, ranges: 2 })
    await expect.poll(() => readdir(member!.directory)).toContain('peers.json')
    await member!.stop()
    const dataDir = member!.directory
    // Its identity names only the nodes that it was initialised with.
    await expect(rejoinNode({ dataDir })).rejects.toThrow('add --node 1 --join PEER')
    await expect(rejoinNode({ dataDir, from: { node: 1, join: joiner.peer } })).rejects.toThrow(
      'node 1 may have the only copy of some keys, because a range has no majority without it',
    )
    expect(await readdir(dataDir)).not.toContain('aside-1')
  })

  test('is the same node after a restart, even at another address', async () => {
    const [member] = await fixture.cluster(1)
    const joiner = await fixture.node([member!.peer])
    await joiner.start()
    const id = await joiner.joined()
    await joiner.stop()
    const moved = await fixture.node([member!.peer])
    Object.assign(moved, { directory: joiner.directory })
    await moved.start({ moved: true })
    expect(moved.id).toBe(id)
    const db = await fixture.connect([member!])
    const listed = await vi.waitUntil(async () => {
      const { nodes } = await db.cluster.status()
      return nodes.find(({ address, up }) => up && address === moved.client)
    }, WAIT)
    expect(listed.id).toBe(id)
    expect((await db.cluster.status()).nodes).toHaveLength(2)
    // Moving to an alias of the old address works too, although the node itself answers there.
    await moved.stop()
    await moved.start({ moved: true, peerAdvertise: moved.peer.replace('127.0.0.1', 'localhost') })
    expect(moved.id).toBe(id)
  })

  test('gets the same id if it asks again before it has written the answer', async () => {
    const [member] = await fixture.cluster(1)
    const request = { token: 'f'.repeat(32), clientAddress: '127.0.0.1:1', peerAddress: '127.0.0.1:2', pid: 1 }
    // Retry, because a join fails while the meta range is still loading its nodes or reserving ids.
    const requestJoin = (overrides = {}) => vi.waitFor(() => callJoin(member!.peer, { ...request, ...overrides }), WAIT)
    const first = await requestJoin()
    const again = await requestJoin()
    const other = await requestJoin({ token: 'e'.repeat(32), peerAddress: '127.0.0.1:3' })
    expect([first.kind, again.kind, other.kind]).toEqual(['joined', 'joined', 'joined'])
    expect(again).toMatchObject({ node: (first as { node: number }).node })
    expect((other as { node: number }).node).not.toBe((first as { node: number }).node)
  })

  test('may ask any node, which refers it to the one that assigns ids', async () => {
    const nodes = await fixture.cluster(3)
    const ids = new Set<number>()
    for (const { peer } of nodes) {
      const joiner = await fixture.node([peer])
      await joiner.start()
      ids.add(await joiner.joined())
    }
    expect([...ids].every((id) => id > 3)).toBe(true)
    expect(ids.size).toBe(3)
  })
})

describe('a cluster whose nodes all have new addresses', () => {
  test('finds itself again with --join, and each node keeps its identity', async () => {
    const nodes = await fixture.cluster(3)
    const db = await fixture.connect(nodes)
    await db.put('a', 1)
    const ids = nodes.map(({ id }) => id)
    await Promise.all(nodes.map((node) => node.stop({ drain: false })))
    const moved = [await fixture.node(), await fixture.node(), await fixture.node()]
    for (const [at, node] of moved.entries()) {
      Object.assign(node, { directory: nodes[at]!.directory, join: moved.map(({ peer }) => peer) })
    }
    await Promise.all(moved.map((node) => node.start({ moved: true })))
    const again = await fixture.connect(moved)
    expect(await again.get('a')).toBe(1)
    const { nodes: listed } = await waitUntilServing(again, { nodes: 3, ranges: 2 })
    expect(listed.map(({ id, address }) => [id, address])).toEqual(ids.map((id, at) => [id, moved[at]!.client]))
  })
})

describe('a join address that does not answer', () => {
  test('is named in the log and tried until it answers', async () => {
    const member = await fixture.node()
    const joiner = await fixture.node([member.peer])
    await joiner.start()
    await joiner.lines.find(/no answer yet/)
    expect(joiner.lines.all.find((line) => line.includes('no answer yet'))).toContain(
      `join ${member.peer}: no answer yet`,
    )
    await member.start()
    expect(await joiner.lines.find(/there is no cluster yet/)).toContain(`join ${member.peer}`)
    await initCluster(member.client)
    expect(await joiner.joined()).toBe(2)
  })

  test('does not prevent a node from stopping, or one with a cluster from serving', async () => {
    const [member] = await fixture.cluster(1)
    await member!.stop()
    member!.join = [(await fixture.node()).peer]
    await member!.start()
    const db = await fixture.connect([member!])
    await db.put('a', 1)
    const unjoined = await fixture.node(member!.join)
    await unjoined.start()
    await unjoined.lines.find(/no answer yet/)
    await unjoined.stop()
  })
})

describe('a node that does not belong is rejected without crashing any node', () => {
  test('a peer of another cluster, which both sides log', async () => {
    const [a1, a2] = await fixture.cluster(2)
    const [b] = await fixture.cluster(1)
    const clusters = await Promise.all([a1!, b!].map(async ({ peer }) => (await callIdentify(peer)).cluster))
    // A node of another cluster starts at the address at which the other nodes know a2.
    await a2!.stop()
    await b!.stop()
    Object.assign(b!, { peer: a2!.peer, client: a2!.client })
    await b!.start({ moved: true })
    const reason = `belongs to cluster ${clusters[0]}, expected ${clusters[1]}`
    expect(await b!.lines.find(/warn: session from.*node 1/)).toContain(`node 1 at ${a1!.peer} ${reason}`)
    expect(await a1!.lines.find(/warn: session to node 2.*belongs to cluster/)).toContain(reason)
    const db = await fixture.connect([b!])
    await db.put('still', 'serves')
    await b!.stop()
    await a2!.start()
    const back = await fixture.connect([a1!, a2!])
    await back.put('serves', 'again')
  })

  test('an initial member whose data directory was deleted, while the others keep serving', async () => {
    const nodes = await fixture.cluster(3)
    const wiped = nodes[2]!
    await wiped.stop()
    await rm(wiped.directory, { recursive: true })
    await wiped.start()
    const warning = await wiped.lines.find(/so it is rejected/)
    expect(warning).toContain(`${wiped.peer} is node 3 of cluster`)
    expect(warning).toMatch(
      /Start it with its old data directory, or run `holdfast node rejoin --data-dir DIRECTORY --node 3 --join \S+`/,
    )
    expect(warning).toContain('with another peer address it can join as a new node')
    expect(wiped.id).toBeNull()
    const db = await fixture.connect(nodes.slice(0, 2))
    await db.put('a', 1)
    await expect.poll(async () => (await db.cluster.status()).nodes.map(({ up }) => up)).toEqual([true, true, false])
    // A member that starts now reports this too.
    await nodes[1]!.stop()
    await nodes[1]!.start()
    expect(await nodes[1]!.lines.find(/so it is rejected/)).toContain(`node 3 at ${wiped.peer}`)
    // With another address it is a new node.
    await wiped.stop()
    const newNode = await fixture.node(nodes.slice(0, 2).map(({ peer }) => peer))
    Object.assign(newNode, { directory: wiped.directory })
    await newNode.start()
    expect(await newNode.joined()).toBe(4)
  })

  test('a data directory whose cluster differs from that of --join', async () => {
    const [here] = await fixture.cluster(1)
    const [there] = await fixture.cluster(1)
    const clusters = await Promise.all([here!, there!].map(async ({ peer }) => (await callIdentify(peer)).cluster))
    await here!.stop()
    here!.join = [there!.peer]
    const { code, message } = await rejectionOf(here!.start())
    expect(code).toBe('WRONG_CLUSTER')
    expect(message).toContain(`the data directory belongs to cluster ${clusters[0]}`)
    expect(message).toContain(`${there!.peer} given with --join to cluster ${clusters[1]}`)
    here!.join = []
    await here!.start()
  })
})
