import { cp } from 'node:fs/promises'
import { afterEach, describe, expect, test } from 'vitest'
import { initCluster } from '../../src/client/index.js'
import { forkNode, rejoinNode } from '../../src/server/index.js'
import { callIdentify } from '../../src/server/peers/peer-calls.js'
import { Bench, eventually, refusal, serving, type TestNode } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

/** New nodes at other addresses, on copies of the directories of stopped nodes. */
async function copiesOf(nodes: readonly TestNode[]): Promise<TestNode[]> {
  const copies: TestNode[] = []
  for (const node of nodes) {
    const copy = await bench.node()
    await cp(node.directory, copy.directory, { recursive: true })
    copies.push(copy)
  }
  for (const copy of copies) copy.join = copies.map(({ peer }) => peer)
  return copies
}

async function stopAll(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.stop({ handOver: false })))
}

describe('copies of the directories of a whole cluster', () => {
  test('never affect the original, and become a separate cluster with one command per node', async () => {
    const nodes = await bench.cluster(3)
    const db = await bench.connect(nodes)
    await db.put('a', 'original')
    await stopAll(nodes)
    const copies = await copiesOf(nodes)
    const [copy] = copies
    // Also while the original node is down.
    const { code, message } = await refusal(copy!.start())
    expect([code, message]).toEqual([
      'PERMISSION_DENIED',
      expect.stringContaining(`belongs to node 1 at ${nodes[0]!.peer}, but was started at ${copy!.peer}`),
    ])
    expect(message).toContain(`run \`holdfast node fork --data-dir ${copy!.directory} --name NAME\` on each`)
    await Promise.all(nodes.map((node) => node.start()))
    await serving(db, { nodes: 3, ranges: 2 })
    expect((await refusal(copy!.start({ moved: true }))).message).toContain(
      'still runs at its old address: this is a copy',
    )
    expect((await refusal(rejoinNode({ dataDirectory: copy!.directory }))).message).toContain(
      `node 1 runs at ${nodes[0]!.peer}`,
    )

    await forkNode({ dataDirectory: copy!.directory, name: 'a slip, put right by the next' })
    for (const { directory } of copies) await forkNode({ dataDirectory: directory, name: 'staging' })
    const [again] = await Promise.all(
      copies.map(({ directory }) => forkNode({ dataDirectory: directory, name: 'staging' })),
    )
    await Promise.all(copies.map((each) => each.start()))
    const staging = await bench.connect(copies)
    const { cluster, nodes: shown } = await serving(staging, { nodes: 3, ranges: 2 })
    const original = (await callIdentify(nodes[0]!.peer)).cluster
    expect(again).toEqual({ node: 1, cluster, from: original })
    expect(cluster).not.toBe(original)
    expect(shown.map(({ address }) => address)).toEqual(copies.map(({ client }) => client))
    // Each node must learn the new addresses of the others.
    const addresses = copies.map(({ client }) => client).sort()
    await eventually(async () => {
      const { nodes: told } = await initCluster(copy!.client)
      const now = told.map(({ clientAddress }) => clientAddress).sort()
      return now.join() === addresses.join() ? now : null
    })
    expect(await staging.get('a')).toBe('original')
    await staging.put('a', 'staging')
    expect(await db.get('a')).toBe('original')
    expect(nodes.map(({ lines }) => lines.count(/refused by the cluster/))).toEqual([0, 0, 0])
  })

  test('fork refuses a directory in use, one without a cluster, and an invalid name', async () => {
    const node = await bench.node()
    await node.start()
    const said = (name: string) => refusal(forkNode({ dataDirectory: node.directory, name }))
    expect((await said('a')).message).toContain('is in use by process')
    await node.stop()
    expect((await said('a')).message).toContain('belongs to no cluster yet')
    expect((await said(' ')).message).toContain('name: expected 1 to 100 characters, not only spaces, got " "')
  })
})

test('a copy that claims the address of the original, which is down, does not replace it', async () => {
  const nodes = await bench.cluster(3)
  const [one, two] = nodes
  await one!.stop()
  const [clone] = await copiesOf([one!])
  clone!.join = []
  await clone!.start({ peerAdvertise: one!.peer })
  await two!.lines.find(/warn: session from .* a node claims the address \S+, but does not answer there/)
  await clone!.stop({ handOver: false })
  await one!.start()
  await serving(await bench.connect(nodes), { nodes: 3, ranges: 2 })
  expect(one!.lines.count(/refused by the cluster/)).toBe(0)
})
