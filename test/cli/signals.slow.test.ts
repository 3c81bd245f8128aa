// Every signal that a script may take for "go on", in a cluster that loses one node after another. The table is that
// of "What scripts can rely on" in docs/reference/cluster.md.
import grpc from '@grpc/grpc-js'
import healthPackage from 'grpc-health-check'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { connect, initCluster } from '../../src/client/index.js'
import { ServerFixture, type TestNode, waitUntilServing } from '../server/support.js'
import { CliHarness } from './harness.js'

const fixture = new ServerFixture()
const nodes: TestNode[] = []
/** The id of the node that keeps running, and answers the probes. */
let survivor: number

beforeAll(async () => {
  for (let count = 0; count < 3; count++) nodes.push(await fixture.node())
  for (const node of nodes) node.join = nodes.map(({ peer }) => peer)
  await Promise.all(nodes.map((node) => node.start({ http: '127.0.0.1:0' })))
  await initCluster(nodes[0]!.client)
  await waitUntilServing(await fixture.connect(nodes), { nodes: 3, ranges: 2 })
  survivor = nodes[0]!.id!
})
afterAll(() => fixture.clear())

const cli = new CliHarness((options) => connect({ ...options, endpoints: [nodes[0]!.client] }))
const exitOf = async (line: string) => (await cli.run([...line.split(' '), '--timeout', '2s'])).exit
const get = (path: string) => fetch(`http://${nodes[0]!.http}${path}`)

/** Undoes a drain that has succeeded, so that the next signal finds the same cluster. */
async function exitOfDrain(flags: string): Promise<number> {
  const exit = await exitOf(`node drain ${survivor}${flags}`)
  if (exit === 0) await expect.poll(() => exitOf(`node drain ${survivor} --cancel`)).toBe(0)
  return exit
}

function grpcHealth(): Promise<string | undefined> {
  const Health = grpc.makeGenericClientConstructor(healthPackage.service, 'Health')
  const client = new Health(nodes[0]!.client, grpc.credentials.createInsecure())
  return new Promise((resolve) => {
    client.Check!({ service: '' }, (_: unknown, reply?: { status: string }) => {
      client.close()
      resolve(reply?.status)
    })
  })
}

type Answers = readonly [allUp: unknown, oneDown: unknown, twoDown: unknown]

const SIGNALS: [name: string, ask: () => Promise<unknown>, answers: Answers][] = [
  ['/readyz', async () => (await get('/readyz')).status, [200, 200, 503]],
  [
    'holdfast_ready',
    async () => /^holdfast_ready (\d)/m.exec(await (await get('/metrics')).text())![1],
    ['1', '1', '0'],
  ],
  ['/livez', async () => (await get('/livez')).status, [200, 200, 200]],
  ['the gRPC health check', grpcHealth, ['SERVING', 'SERVING', 'SERVING']],
  ['status', () => exitOf('status'), [0, 0, 3]],
  ['status --json', () => exitOf('status --json'), [0, 0, 3]],
  ['node list', () => exitOf('node list'), [0, 0, 0]],
  ['range list', () => exitOf('range list'), [0, 0, 0]],
  ['placement status', () => exitOf('placement status'), [0, 0, 3]],
  ['node drain', () => exitOfDrain(''), [0, 5, 3]],
  ['node drain --no-wait', () => exitOfDrain(' --no-wait'), [0, 5, 3]],
  ['node drain --force', () => exitOfDrain(' --force'), [0, 0, 3]],
  ['node drain --cancel', () => exitOf(`node drain ${survivor} --cancel`), [0, 0, 3]],
  ['node decommission, with no spare node', () => exitOf(`node decommission ${survivor}`), [5, 5, 3]],
  ['node finalize-upgrade, with no new format', () => exitOf('node finalize-upgrade'), [0, 0, 3]],
]

describe.each([0, 1, 2])('with %i of three nodes down', (down) => {
  beforeAll(async () => {
    if (down > 0) await nodes[down]!.stop({ drain: false })
  })

  // An answer may take an election to settle.
  it.each(SIGNALS)('%s gives the documented answer', async (_, ask, answers) => {
    await expect.poll(ask).toBe(answers[down])
  })
})

it('with two of three nodes down, node rejoin does not discard the data of one', async () => {
  for (const node of nodes.slice(1)) await node.stop({ drain: false })
  const { exit, err } = await cli.run(['node', 'rejoin', '--data-dir', nodes[2]!.directory])
  expect({ exit, err }).toEqual({ exit: 5, err: expect.stringContaining('a range has no majority without it') })
})
