import { afterEach, describe, expect, test } from 'vitest'
import { HoldfastError } from '../../src/client/index.js'
import { protoClient } from './proto-client.js'
import { Bench, serving } from './support.js'

const bench = new Bench()
afterEach(() => bench.clear())

type End = 'done' | 'definite' | 'unknown'

/** How each call ended. Errors other than HoldfastError fail the test. */
async function ends(calls: readonly Promise<unknown>[]): Promise<End[]> {
  return Promise.all(
    calls.map((call) =>
      call.then(
        (): End => 'done',
        (error: unknown): End => {
          if (!(error instanceof HoldfastError)) throw error
          expect(error.mayHaveBeenApplied).toBe(error.code === 'OUTCOME_UNKNOWN')
          return error.mayHaveBeenApplied ? 'unknown' : 'definite'
        },
      ),
    ),
  )
}

describe('a node that is stopped during calls', () => {
  test('in a cluster of one: every call ends, and the data of successful ones exists after a restart', async () => {
    const [node] = await bench.cluster(1)
    const db = await bench.connect([node!])
    const keys = Array.from({ length: 400 }, (_, i) => `k${i}`)
    const writes = keys.map((key) => db.put(key, key, { timeout: 2_000 }))
    // Started here, so that a rejection before it is checked counts as handled.
    const readsEnd = ends(keys.map((key) => db.get(key, { timeout: 2_000 })))
    const writesEnd = ends(writes)
    await Promise.race(writes.map((write) => write.catch(() => {})))
    const moreEnd = ends(keys.map((key) => db.put(`more-${key}`, key, { timeout: 2_000 })))
    const stopped = node!.stop()
    const ended = await writesEnd
    const endedMore = await moreEnd
    expect(await readsEnd).not.toContain('unknown')
    await stopped
    await node!.start()
    const written = await db.getMany(keys)
    const writtenMore = await db.getMany(keys.map((key) => `more-${key}`))
    for (const [how, found] of [
      [ended, written],
      [endedMore, writtenMore],
    ] as const) {
      for (const [i, end] of how.entries()) {
        if (end === 'done') expect(found[i]).toBe(keys[i])
        if (end === 'definite') expect(found[i]).toBeUndefined()
      }
    }
  })

  test('in a cluster of three: the SDK completes every call through the others', async () => {
    const nodes = await bench.cluster(3, ['m'])
    const db = await bench.connect(nodes)
    const { nodes: shown } = await db.cluster.status()
    const busiest = shown.toSorted((a, b) => b.leaders - a.leaders)[0]!
    const node = nodes.find(({ client }) => client === busiest.address)!
    const writes = Array.from({ length: 200 }, (_, i) => db.put(`${i % 2 === 0 ? 'a' : 'z'}${i}`, i))
    await Promise.race(writes)
    await node.stop()
    expect(new Set(await ends(writes))).toEqual(new Set(['done']))
    await node.start()
    await serving(db, { nodes: 3, ranges: 3 })
  })

  test('twice, or just after it became a member, stops once and releases its directory', async () => {
    const [member] = await bench.cluster(1)
    const joiner = await bench.node([member!.peer])
    await joiner.start()
    await Promise.all([joiner.stop(), joiner.stop()])
    await joiner.start()
    await joiner.joined()
  })

  test('ends unary calls with an error code, or their connection', async () => {
    const [node] = await bench.cluster(1)
    const call = protoClient(node!.client, bench)
    const key = Buffer.from('k')
    const first = await call('KeyValue', 'Put', { key, value: key })
    expect(first.error).toBeNull()
    const open = Array.from({ length: 50 }, (_, i) =>
      call('KeyValue', 'Put', { key: Buffer.from(`k${i}`), value: key }),
    )
    await node!.stop()
    for (const { error } of await Promise.all(open)) {
      if (error === null) continue
      // If the connection ended during the call there is no Holdfast code, only gRPC's status for "may have been
      // applied".
      expect(['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'CANCELLED', undefined]).toContain(
        error.metadata.get('holdfast-code')[0],
      )
    }
  })
})
