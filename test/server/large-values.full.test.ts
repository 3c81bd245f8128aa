import grpc from '@grpc/grpc-js'
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest'
import { ProcessCluster } from '../../jepsen-like-tests/cluster/processes.js'
import { loadDefinitions } from '../../src/common/grpc/proto-files.js'

const CALLS = 100
/** Without headroom, it takes at least 25 collections. */
const COLLECTIONS_MAX = 20
const key = Buffer.from('large')
const value = new Uint8Array(1_000_000)
let cluster: ProcessCluster

beforeAll(async () => {
  cluster = await ProcessCluster.start({ nodes: 1 })
  const db = await cluster.connect()
  await db.put('large', value, { codec: 'bytes' })
  await db.close()
})
afterAll(() => cluster.stop())

async function fullCollections(): Promise<number> {
  const metrics = await (await fetch(`http://${cluster.nodes[0]!.httpAddress}/metrics`)).text()
  expect(metrics).toContain('nodejs_gc_duration_seconds')
  return Number(/nodejs_gc_duration_seconds_count\{[^}]*kind="major"[^}]*\} (\d+)/.exec(metrics)?.[1] ?? 0)
}

function plainClient(): InstanceType<grpc.ServiceClientConstructor> {
  const loaded = grpc.loadPackageDefinition(loadDefinitions('holdfast/v1/holdfast.proto'))
  const { KeyValue } = (loaded.holdfast as unknown as { v1: { KeyValue: grpc.ServiceClientConstructor } }).v1
  const client = new KeyValue(cluster.endpoints[0]!, grpc.credentials.createInsecure())
  onTestFinished(() => client.close())
  return client
}

it.each([
  ['Get', { key }],
  ['GetMany', { keys: [key] }],
  ['Scan', { start: key, end: Buffer.from('m') }],
  ['Put', { key: Buffer.from('other'), value }],
])(
  'concurrent plain gRPC calls of %s with 1 MB each succeed, and cause few full garbage collections',
  async (method, request) => {
    const client = plainClient()
    const call = () => new Promise((resolve) => client[method]!(request, { deadline: Date.now() + 300_000 }, resolve))
    const before = await fullCollections()
    expect(await Promise.all(Array.from({ length: CALLS }, call))).toEqual(Array(CALLS).fill(null))
    expect((await fullCollections()) - before).toBeLessThanOrEqual(COLLECTIONS_MAX)
  },
)
