import { readdir, rm } from 'node:fs/promises'
import { afterEach, describe, expect, test } from 'vitest'
import { initCluster } from '../../src/client/index.js'
import { rejoinNode } from '../../src/server/index.js'
import { callIdentify, callJoin } from '../../src/server/peers/peer-calls.js'
import { protoClient } from './proto-client.js'
import { Bench, eventually, ifNobodyAnswers, refusal, serving } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

describe('a node that joins after init', () => {
  test('gets an id, is listed, and serves as a router without replicas', async () => {
    const nodes = await bench.cluster(3, ['m'])
    const joiner = await bench.node([nodes[2]!.peer])
    await joiner.start()
    const db = await bench.connect(nodes)
    const { nodes: shown, ranges } = await serving(db, { nodes: 4, ranges: 3 })
    const own = shown.find(({ address }) => address === joiner.client)
    expect(own).toMatchObject({ id: joiner.id, up: true, replicas: 0, leaders: 0, pid: process.pid })
    for (const { replicas } of ranges) expect(replicas).not.toContain(joiner.id)

    const through = await bench.connect([joiner])
    await through.put('a', 1)
    await through.put('z', 2)
    expect(await through.getMany(['a', 'z'])).toEqual([1, 2])
    await through.cluster.split('f')
    // The split is executed at once, but indexed a little later.
    const starts = await eventually(async () => {
      const found = (await through.cluster.ranges()).map(({ start }) => start).slice(2)
      return found.length === 2 ? found : null
    })
    expect(starts).toEqual(['f', 'm'])
    const keys: unknown[] = []
    for await (const { key } of through.scan()) keys.push(key)
    expect(keys).toEqual(['a', 'z'])
    expect(await through.delete('a')).toMatchObject({ deleted: true })

    const call = protoClient(joiner.client, bench)
    expect((await call('KeyValue', 'Put', { key: Buffer.from('u'), value: Buffer.from('v') })).error).toBeNull()
    expect((await call('KeyValue', 'Get', { key: Buffer.from('u') })).reply).toMatchObject({
      entry: { value: Buffer.from('v') },
    })
    expect((await call('Admin', 'Status', {})).reply).toMatchObject({ status: { node: { node: String(joiner.id) } } })
  })

  test('may have copies, so the only founder can rejoin', async () => {
    const [founder] = await bench.cluster(1)
    await (await bench.node([founder!.peer])).start()
    await eventually(async () => ((await readdir(founder!.directory)).includes('peers.json') ? true : null))
    await founder!.stop()
    expect(await rejoinNode({ dataDirectory: founder!.directory })).toMatchObject({ node: 1 })
  })

  test('is the same node after a restart, even at another address', async () => {
    const [member] = await bench.cluster(1)
    const joiner = await bench.node([member!.peer])
    await joiner.start()
    const id = await joiner.joined()
    await joiner.stop()
    const moved = await bench.node([member!.peer])
    Object.assign(moved, { directory: joiner.directory })
    await moved.start({ moved: true })
    expect(moved.id).toBe(id)
    const db = await bench.connect([member!])
    const shown = await eventually(async () => {
      const { nodes } = await db.cluster.status()
      return nodes.find(({ address, up }) => up && address === moved.client) ?? null
    })
    expect(shown.id).toBe(id)
    expect((await db.cluster.status()).nodes).toHaveLength(2)
    // The same for its old address under another name, where it finds itself.
    await moved.stop()
    await moved.start({ moved: true, peerAdvertise: moved.peer.replace('127.0.0.1', 'localhost') })
    expect(moved.id).toBe(id)
  })

  test('gets the same id if it asks again before it has written the answer', async () => {
    const [member] = await bench.cluster(1)
    const request = { token: 'f'.repeat(32), clientAddress: '127.0.0.1:1', peerAddress: '127.0.0.1:2', pid: 1 }
    // While the meta range can't assign ids, as it does not know its nodes yet or the next ids are being written,
    // callers are told to try again.
    const ask = (over = {}) => eventually(() => callJoin(member!.peer, { ...request, ...over }).catch(() => null))
    const first = await ask()
    const again = await ask()
    const other = await ask({ token: 'e'.repeat(32), peerAddress: '127.0.0.1:3' })
    expect([first.kind, again.kind, other.kind]).toEqual(['joined', 'joined', 'joined'])
    expect(again).toMatchObject({ node: (first as { node: number }).node })
    expect((other as { node: number }).node).not.toBe((first as { node: number }).node)
  })

  test('may ask any node, which refers it to the one that assigns ids', async () => {
    const nodes = await bench.cluster(3)
    const ids = new Set<number>()
    for (const { peer } of nodes) {
      const joiner = await bench.node([peer])
      await joiner.start()
      ids.add(await joiner.joined())
    }
    expect([...ids].every((id) => id > 3)).toBe(true)
    expect(ids.size).toBe(3)
  })
})

describe('a cluster whose nodes all have new addresses', () => {
  test('finds itself again with --join, and each node keeps its identity', async () => {
    const nodes = await bench.cluster(3)
    const db = await bench.connect(nodes)
    await db.put('a', 1)
    const ids = nodes.map(({ id }) => id)
    await Promise.all(nodes.map((node) => node.stop({ handOver: false })))
    const moved = [await bench.node(), await bench.node(), await bench.node()]
    for (const [at, node] of moved.entries()) {
      Object.assign(node, { directory: nodes[at]!.directory, join: moved.map(({ peer }) => peer) })
    }
    await Promise.all(moved.map((node) => node.start({ moved: true })))
    const again = await bench.connect(moved)
    expect(await again.get('a')).toBe(1)
    const { nodes: shown } = await serving(again, { nodes: 3, ranges: 2 })
    expect(shown.map(({ id, address }) => [id, address])).toEqual(ids.map((id, at) => [id, moved[at]!.client]))
  })
})

describe('a join address that does not answer', () => {
  test('is named in the log and tried until it answers', async () => {
    const member = await bench.node()
    const joiner = await bench.node([member.peer])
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
    const [member] = await bench.cluster(1)
    await member!.stop()
    member!.join = [(await bench.node()).peer]
    await member!.start()
    const db = await bench.connect([member!])
    await db.put('a', 1)
    const lonely = await bench.node(member!.join)
    await lonely.start()
    await lonely.lines.find(/no answer yet/)
    await lonely.stop()
  })
})

describe('foreign nodes are refused by name, and no node ends', () => {
  test('a peer of another cluster, on both sides', async () => {
    const [a1, a2] = await bench.cluster(2)
    const [b] = await bench.cluster(1)
    const clusters = await Promise.all([a1!, b!].map(async ({ peer }) => (await callIdentify(peer)).cluster))
    // A node of another cluster starts at the address at which the other nodes know a2.
    await a2!.stop()
    await b!.stop()
    Object.assign(b!, { peer: a2!.peer, client: a2!.client })
    await b!.start()
    const refused = `belongs to cluster ${clusters[0]}, expected ${clusters[1]}`
    expect(await b!.lines.find(/warn: session from.*node 1/)).toContain(`node 1 at ${a1!.peer} ${refused}`)
    expect(await a1!.lines.find(/warn: session to node 2.*belongs to cluster/)).toContain(refused)
    const db = await bench.connect([b!])
    await db.put('still', 'serves')
    await b!.stop()
    await a2!.start()
    const back = await bench.connect([a1!, a2!])
    await back.put('serves', 'again')
  })

  test('an initial member whose data directory was deleted is refused and told so; the others continue', async () => {
    const nodes = await bench.cluster(3)
    const wiped = nodes[2]!
    await wiped.stop()
    await rm(wiped.directory, { recursive: true })
    await wiped.start()
    const told = await wiped.lines.find(/so it is refused/)
    expect(told).toContain(`${wiped.peer} is node 3 of cluster`)
    expect(told).toMatch(
      /Start it with its old data directory, or run `holdfast node rejoin --data-dir DIRECTORY --node 3 --join \S+`/,
    )
    expect(told).toContain('with another peer address it can join as a new node')
    expect(wiped.id).toBeNull()
    const db = await bench.connect(nodes.slice(0, 2))
    await db.put('a', 1)
    await eventually(async () => {
      const status = await db.cluster.status().catch(ifNobodyAnswers)
      return status?.nodes.map(({ up }) => up).join() === 'true,true,false'
    })
    // A member that starts now reports this too.
    await nodes[1]!.stop()
    await nodes[1]!.start()
    expect(await nodes[1]!.lines.find(/so it is refused/)).toContain(`node 3 at ${wiped.peer}`)
    // With another address it is a new node.
    await wiped.stop()
    const anew = await bench.node(nodes.slice(0, 2).map(({ peer }) => peer))
    Object.assign(anew, { directory: wiped.directory })
    await anew.start()
    expect(await anew.joined()).toBe(4)
  })

  test('a data directory of another cluster than that of --join: both are named, and nothing stays open', async () => {
    const [here] = await bench.cluster(1)
    const [there] = await bench.cluster(1)
    const clusters = await Promise.all([here!, there!].map(async ({ peer }) => (await callIdentify(peer)).cluster))
    await here!.stop()
    here!.join = [there!.peer]
    const { code, message } = await refusal(here!.start())
    expect(code).toBe('WRONG_CLUSTER')
    expect(message).toContain(`the data directory belongs to cluster ${clusters[0]}`)
    expect(message).toContain(`${there!.peer} given with --join to cluster ${clusters[1]}`)
    here!.join = []
    await here!.start()
  })
})
