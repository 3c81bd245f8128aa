import { afterEach, describe, expect, test } from 'vitest'
import type { IncarnationId } from '../../src/common/base/ids.js'
import { silentLogger } from '../../src/common/base/ports.js'
import { encodeKey } from '../../src/client/data/keys.js'
import { initCluster } from '../../src/client/index.js'
import { drawBirth } from '../../src/server/birth.js'
import { Membership, type MembershipParts } from '../../src/server/membership.js'
import { newClusterId } from '../../src/server/real-ports.js'
import { openDataDirectory } from '../../src/store/storage/data-directory.js'
import { newIdentity, readIdentity, writeIdentity } from '../../src/store/storage/identity.js'
import { init } from '../../src/client/grpc/connector.js'
import { plainDialer } from '../../src/common/grpc/dialer.js'
import { callIdentify } from '../../src/server/peers/peer-calls.js'
import { CliProcess } from '../cli/cli-process.js'
import { Bench, refusal, serving, type TestNode } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

async function clusterOf(node: TestNode): Promise<string | null> {
  return (await callIdentify(node.peer)).cluster
}

function membershipOf(over: Partial<MembershipParts> = {}): Membership {
  return new Membership({
    identity: newIdentity('f'.repeat(32)),
    dataDirectory: 'here',
    dialer: plainDialer,
    boot: 1 as IncarnationId,
    hasMoved: false,
    isKnownToOthers: false,
    self: () => ({ clientAddress: 'here:1', peerAddress: 'here:2' }),
    join: [],
    logger: silentLogger,
    fatal: (reason) => {
      throw new Error(reason)
    },
    save: async () => {},
    becomeMember: async () => {},
    nodes: () => [],
    isConnected: () => false,
    nodeSeen: () => {},
    admit: () => null,
    ...over,
  })
}

describe('init', () => {
  test('creates one cluster of three nodes, with three replicas of every range and all nodes serving', async () => {
    const nodes = await bench.unborn(3)
    const { cluster, nodes: born } = await initCluster(nodes[1]!.client)
    expect(born.map(({ node, clientAddress }) => [node, clientAddress])).toEqual([
      [1, nodes[1]!.client],
      [2, nodes[0]!.client],
      [3, nodes[2]!.client],
    ])
    const db = await bench.connect(nodes)
    const status = await serving(db, { nodes: 3, ranges: 2 })
    expect(status.cluster).toBe(cluster)
    for (const { replicas } of status.ranges) expect(replicas).toEqual([1, 2, 3])
    for (const node of nodes) {
      const through = await bench.connect([node])
      await through.put(node.client, 'served')
      expect(await db.get(node.client)).toBe('served')
    }
  })

  test('creates a cluster of a single node', async () => {
    const [node] = await bench.cluster(1)
    const db = await bench.connect([node!])
    await db.put('a', 1)
    expect(await db.get('a')).toBe(1)
  })

  test('again, and on any of its nodes, returns the same cluster', async () => {
    const nodes = await bench.cluster(3)
    const again = await Promise.all(nodes.map(({ client }) => initCluster(client, { replicas: 1 })))
    expect(new Set(again.map(({ cluster }) => cluster)).size).toBe(1)
    for (const { nodes: born, created } of again) expect([born.length, created]).toEqual([3, false])
  })

  test('twice at once on one node creates one cluster', async () => {
    const nodes = await bench.unborn(2)
    const [one, two] = await Promise.all([initCluster(nodes[0]!.client), initCluster(nodes[0]!.client)])
    expect(one).toEqual({ ...two, created: !two!.created })
  })

  test('on three nodes at the same time creates one cluster, and each returns it', async () => {
    const nodes = [await bench.node(), await bench.node(), await bench.node()]
    const join = nodes.map(({ peer }) => peer).join()
    const processes = nodes.map(
      ({ directory, client, peer }) =>
        new CliProcess(['start', '--data-dir', directory, '--listen', client, '--peer-listen', peer, '--join', join]),
    )
    bench.atEnd(() => Promise.all(processes.map((each) => each.stop('SIGKILL'))))
    await Promise.all(processes.map((each) => each.until(/"msg":"ready"/)))
    const born = await Promise.all(nodes.map(({ client }, at) => initCluster(client, { replicas: 3 - (at % 2) })))
    expect(new Set(born.map(({ cluster }) => cluster)).size).toBe(1)
    expect(born.filter(({ created }) => created)).toHaveLength(1)
    const db = await bench.connect(nodes)
    const { nodes: serve } = await serving(db, { nodes: 3, ranges: 2 })
    expect(serve.map(({ address }) => address).sort()).toEqual(nodes.map(({ client }) => client).sort())
  })

  test('splits the data at --split-at, and creates the requested number of replicas', async () => {
    const nodes = await bench.unborn(3)
    await initCluster(nodes[0]!.client, { splitAt: ['t', 'h', 't'], replicas: 1 })
    const db = await bench.connect(nodes)
    const { ranges } = await serving(db, { nodes: 3, ranges: 4 })
    expect(ranges.map(({ start }) => start).slice(2)).toEqual(['h', 't'])
    expect(new Set(ranges.map(({ replicas }) => String(replicas))).size).toBe(1)
    for (const { replicas } of ranges) expect(replicas).toHaveLength(1)
    for (const key of ['a', 'h', 'z']) await db.put(key, key)
    expect(await db.getMany(['a', 'h', 'z'])).toEqual(['a', 'h', 'z'])
  })

  test('counts a node once that is listed twice or under another name', async () => {
    const [node, other] = [await bench.node(), await bench.node()]
    const alias = (address: string) => address.replace('127.0.0.1', 'localhost')
    await other!.start()
    node!.join = [alias(node!.peer), other!.peer, alias(other!.peer)]
    await node!.start()
    const { nodes } = await initCluster(node!.client)
    expect(nodes.map((each) => each.peerAddress)).toEqual([node!.peer, other!.peer])
  })
})

describe('init refuses and creates nothing', () => {
  test.each([0, 4])('%s replicas on three nodes', async (replicas) => {
    const nodes = await bench.unborn(3)
    const { code, message } = await refusal(initCluster(nodes[0]!.client, { replicas }))
    expect([code, message]).toEqual(['INVALID_ARGUMENT', expect.stringContaining(String(replicas))])
    expect(message).toMatch(/expected (1 to 3 on 3 nodes|a positive integer)/)
    for (const node of nodes) expect(await clusterOf(node)).toBeNull()
  })

  test('while a member does not answer, with its name; afterwards init works', async () => {
    const [first, second, late] = [await bench.node(), await bench.node(), await bench.node()]
    for (const node of [first!, second!]) await Object.assign(node, { join: [second!.peer, late!.peer] }).start()
    const { code, message } = await refusal(initCluster(first!.client))
    expect(code).toBe('UNAVAILABLE')
    expect(message).toContain(`no answer from ${late!.peer}: start these nodes first`)
    expect(message).not.toContain(second!.peer)
    expect(await clusterOf(first!)).toBeNull()
    await late!.start()
    expect((await initCluster(first!.client)).nodes).toHaveLength(3)
  })

  test('if a member belongs to another cluster, with the names of both', async () => {
    const [member, lost] = await bench.cluster(2)
    // Without a majority that cluster accepts no new nodes, so this node stays without a cluster.
    await lost!.stop()
    const node = await bench.node([member!.peer])
    await node.start()
    const { code, message } = await refusal(initCluster(node.client))
    expect(code).toBe('WRONG_CLUSTER')
    expect(message).toContain(`${member!.peer} already belongs to cluster ${await clusterOf(member!)}`)
    expect(await clusterOf(node)).toBeNull()
  })

  test('on a node whose addresses are not known yet, which does not identify itself before', async () => {
    const addresses = { clientAddress: '', peerAddress: '' }
    const membership = membershipOf({ self: () => addresses })
    expect(() => membership.identify()).toThrow(expect.objectContaining({ code: 'UNAVAILABLE' }))
    Object.assign(addresses, { clientAddress: 'here:1', peerAddress: 'here:2' })
    expect(membership.identify()).toMatchObject({ cluster: null, ...addresses })
  })

  test('while the new cluster is being written to disk', async () => {
    let fail = (_: Error): void => {}
    const save = () => new Promise<void>((_, reject) => (fail = reject))
    const membership = membershipOf({ save })
    const document = drawBirth(newClusterId(), [membership.identify()], { replicas: null, splitAt: [] })
    const written = membership.birth(document)
    const again = membership.init({ replicas: null, splitAt: [] })
    await new Promise(setImmediate)
    fail(new Error('no room'))
    await expect(again).rejects.toThrow('no room')
    await expect(written).rejects.toThrow('no room')
    expect(membership.identity.cluster).toBeNull()
  })

  test('for a split outside the data, with its key', async () => {
    const node = await bench.node()
    await node.start()
    const { code, message } = await refusal(init(node.client, { splitAt: ['\0\0\0\u0001x' as never] }))
    expect([code, message]).toEqual([
      'INVALID_ARGUMENT',
      expect.stringMatching(/split-at: .*outside the data key space/),
    ])
    expect(await clusterOf(node)).toBeNull()
  })
})

describe('the initial ranges of a cluster', () => {
  test('do not separate the keys of a group', () => {
    const member = { clientAddress: 'a:1', peerAddress: 'a:2', pid: 1, token: 'one' }
    const splitAt = [encodeKey([['a'], 1]), encodeKey([['a'], 2])]
    const { ranges } = drawBirth(newClusterId(), [member], { replicas: null, splitAt })
    expect(ranges.slice(2).map(({ span }) => span.start)).toEqual([encodeKey([['a']])])
  })

  test("are refused if one log entry can't contain them all", () => {
    const draw = (count: number) => {
      const keys = Array.from({ length: count }, (_, at) => encodeKey(String(at).padEnd(4_000, '.')))
      const member = { clientAddress: 'a:1', peerAddress: 'a:2', pid: 1, token: 'one' }
      return drawBirth(newClusterId(), [member], { replicas: null, splitAt: keys }).ranges
    }
    expect(draw(200)).toHaveLength(202)
    expect(() => draw(300)).toThrow('split-at: 301 ranges')
  })
})

describe('a new cluster that only one node has written to its disk', () => {
  /** Runs `init` on a node that dies after it has written the new cluster to its disk, before it has told any other node. */
  async function dieAfterWriting(teller: TestNode, members: readonly TestNode[]): Promise<string> {
    const all = await Promise.all(members.map(({ peer }) => callIdentify(peer)))
    await teller.stop()
    const { files, release } = await openDataDirectory(teller.directory)
    const identity = (await readIdentity(files))!
    const document = drawBirth(newClusterId(), all, { replicas: null, splitAt: [] })
    const { cluster, nodes, ranges, tokens } = document
    const node = tokens.find(({ token }) => token === identity.token)!.node
    await writeIdentity(files, { ...identity, cluster, node, bootstrap: { nodes, ranges, tokens } })
    await release()
    return cluster
  }

  test('is sent to the members when that node is back, including one that starts later', async () => {
    const nodes = await bench.unborn(3)
    const [teller, member, late] = nodes
    const cluster = await dieAfterWriting(teller!, nodes)
    await late!.stop()
    await teller!.start()
    const db = await bench.connect([teller!, member!])
    await db.put('a', 1)
    expect((await db.cluster.status()).cluster).toBe(cluster)
    await late!.start()
    await serving(db, { nodes: 3, ranges: 2 })
    expect([teller!.id, member!.id, late!.id]).toEqual([1, 2, 3])
  })

  test('is passed on by a member that has it, even if the first node is gone', async () => {
    const nodes = await bench.unborn(3)
    const [teller, member, late] = nodes
    const cluster = await dieAfterWriting(teller!, nodes)
    await late!.stop()
    await teller!.start()
    await member!.joined()
    expect(await clusterOf(member!)).toBe(cluster)
    await teller!.stop()
    late!.join = []
    await late!.start()
    const db = await bench.connect([member!, late!])
    await db.put('a', 1)
    expect(late!.id).toBe(3)
  })

  test('reaches a member with a new address, which asks to join and gets its intended id', async () => {
    const nodes = await bench.unborn(3)
    const [teller, member, late] = nodes
    const cluster = await dieAfterWriting(teller!, nodes)
    await late!.stop()
    await teller!.start()
    await member!.joined()
    expect(await clusterOf(member!)).toBe(cluster)
    const moved = await bench.node([member!.peer])
    Object.assign(moved, { directory: late!.directory })
    await moved.start()
    expect(await moved.joined()).toBe(3)
    const db = await bench.connect([teller!, moved])
    await serving(db, { nodes: 3, ranges: 2 })
  })
})
