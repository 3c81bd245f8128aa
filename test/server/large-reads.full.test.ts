import { afterAll, beforeAll, expect, it } from 'vitest'
import { codeOf, protoClient } from './proto-client.js'
import { ServerFixture, type TestNode } from './support.js'

/** The results are together larger than every limit on the replies to one client. */
const READS = 120
/** A read is shed after half of its timeout, which a busy machine must not reach. */
const timeout = 300_000
const fixture = new ServerFixture()
let node: TestNode

beforeAll(async () => {
  node = await (await fixture.node()).start({ http: '127.0.0.1:0' })
  await fixture.init(node)
  await (await fixture.connect([node])).put('large', new Uint8Array(1_000_000), { codec: 'bytes' })
})
afterAll(() => fixture.clear())

async function executedGets(): Promise<number> {
  const metrics = await (await fetch(`http://${node.http}/metrics`)).text()
  return Number(/holdfast_requests_total\{kind="get",code="OK"\} (\d+)/.exec(metrics)?.[1] ?? 0)
}

const readers = {
  async 'the SDK'() {
    const db = await fixture.connect([node])
    return async () => expect((await db.get<Uint8Array>('large', { timeout }))?.length).toBe(1_000_000)
  },
  async 'plain gRPC'() {
    const call = protoClient(node.client, fixture, timeout)
    return async () => expect(codeOf(await call('KeyValue', 'Get', { key: Buffer.from('large') }))).toBeUndefined()
  },
}

it.each(Object.entries(readers))(
  'concurrent gets of a large value through %s are not wasted, and another client overtakes them',
  async (_, newReader) => {
    const [greedy, modest] = [await newReader(), await newReader()]
    await modest()
    const before = await executedGets()
    let finished = 0
    const reads = Array.from({ length: READS }, () => greedy().then(() => finished++))
    await Promise.race(reads)
    await modest()
    expect(finished).toBeLessThan(READS / 2)
    await Promise.all(reads)
    expect((await executedGets()) - before).toBe(READS + 1)
  },
)
