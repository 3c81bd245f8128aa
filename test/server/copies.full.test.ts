import { cp } from 'node:fs/promises'
import { afterAll, afterEach, beforeAll, describe, expect, test, vi } from 'vitest'
import type { Holdfast } from '../../src/client/index.js'
import { initCluster } from '../../src/client/index.js'
import { forkNode } from '../../src/server/offline/fork.js'
import { rejoinNode } from '../../src/server/offline/rejoin.js'
import { callIdentify } from '../../src/server/peers/peer-calls.js'
import { WAIT } from '../support/wait.js'
import { rejectionOf, ServerFixture, type TestNode, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

/** New nodes at other addresses, on copies of the directories of stopped nodes. */
async function copiesOf(nodes: readonly TestNode[], owner = fixture): Promise<TestNode[]> {
  const copies: TestNode[] = []
  for (const node of nodes) {
    const copy = await owner.node()
    await cp(node.directory, copy.directory, { recursive: true })
    copies.push(copy)
  }
  for (const copy of copies) copy.join = copies.map(({ peer }) => peer)
  return copies
}

async function stopAll(nodes: readonly TestNode[]): Promise<void> {
  await Promise.all(nodes.map((node) => node.stop({ drain: false })))
}

// Each test continues where the one before it ended.
describe('copies of the directories of a whole cluster', () => {
  const shared = new ServerFixture()
  let nodes: TestNode[]
  let db: Holdfast
  let copies: TestNode[]
  let copy: TestNode
  let staging: Holdfast
  beforeAll(async () => {
    nodes = await shared.cluster(3)
    db = await shared.connect(nodes)
    await db.put('a', 'original')
    await stopAll(nodes)
    copies = await copiesOf(nodes, shared)
    copy = copies[0]!
  })
  afterAll(() => shared.clear())

  test('do not start even while the original is down, and suggest a fork', async () => {
    const { code, message } = await rejectionOf(copy.start())
    expect([code, message]).toEqual([
      'FAILED_PRECONDITION',
      expect.stringContaining(`belongs to node 1 at ${nodes[0]!.peer}, but was started at ${copy.peer}`),
    ])
    expect(message).toContain(`run \`holdfast node fork --data-dir ${copy.directory} --name NAME\` on each`)
  })

  test('can neither move nor rejoin while the original runs', async () => {
    await Promise.all(nodes.map((node) => node.start()))
    await waitUntilServing(db, { nodes: 3, ranges: 2 })
    expect((await rejectionOf(copy.start({ moved: true }))).message).toContain(
      'still runs at its old address: this is a copy',
    )
    expect((await rejectionOf(rejoinNode({ dataDir: copy.directory }))).message).toContain(
      `node 1 runs at ${nodes[0]!.peer}`,
    )
  })

  test('become a separate cluster with one fork per node, which may be repeated', async () => {
    await forkNode({ dataDir: copy.directory, name: 'a typo that the next call corrects' })
    for (const { directory } of copies) await forkNode({ dataDir: directory, name: 'staging' })
    const [again] = await Promise.all(copies.map(({ directory }) => forkNode({ dataDir: directory, name: 'staging' })))
    await Promise.all(copies.map((each) => each.start()))
    staging = await shared.connect(copies)
    const { cluster, nodes: listed } = await waitUntilServing(staging, { nodes: 3, ranges: 2 })
    const original = (await callIdentify(nodes[0]!.peer)).cluster
    expect(again).toEqual({ node: 1, cluster, from: original })
    expect(cluster).not.toBe(original)
    expect(listed.map(({ address }) => address)).toEqual(copies.map(({ client }) => client))
    // Each node must learn the new addresses of the others.
    const addresses = copies.map(({ client }) => client).sort()
    await vi.waitFor(async () => {
      const { nodes: reported } = await initCluster(copy.client)
      const now = reported.map(({ clientAddress }) => clientAddress).sort()
      expect(now).toEqual(addresses)
    }, WAIT)
  })

  test('then have the data of the original, and never affect it', async () => {
    expect(await staging.get('a')).toBe('original')
    await staging.put('a', 'staging')
    expect(await db.get('a')).toBe('original')
    expect(nodes.map(({ lines }) => lines.count(/rejected by the cluster/))).toEqual([0, 0, 0])
  })

  test('cannot be forked while in use, without a cluster, or with an invalid name', async () => {
    const node = await fixture.node()
    await node.start()
    const forkError = (name: string) => rejectionOf(forkNode({ dataDir: node.directory, name }))
    expect((await forkError('a')).message).toContain('is in use by process')
    await node.stop()
    expect((await forkError('a')).message).toContain('belongs to no cluster yet')
    expect((await forkError(' ')).message).toContain('name: expected 1 to 100 characters, not only spaces, got " "')
  })
})

test('a copy that claims the address of the original, which is down, does not replace it', async () => {
  const nodes = await fixture.cluster(3)
  const [one, two] = nodes
  await one!.stop()
  const [clone] = await copiesOf([one!])
  clone!.join = []
  await clone!.start({ peerAdvertise: one!.peer })
  await two!.lines.find(/warn: session from .* a node claims the address \S+, but does not answer there/)
  await clone!.stop({ drain: false })
  await one!.start()
  await waitUntilServing(await fixture.connect(nodes), { nodes: 3, ranges: 2 })
  expect(one!.lines.count(/rejected by the cluster/)).toBe(0)
})
