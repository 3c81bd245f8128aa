import { afterEach, describe, expect, test } from 'vitest'
import { HoldfastError } from '../../src/client/index.js'
import { protoClient } from './proto-client.js'
import { ServerFixture, waitUntilServing } from './support.js'

const fixture = new ServerFixture()
afterEach(() => fixture.clear())

type Outcome = 'done' | 'definite' | 'unknown'

/** How each call ended. Errors other than HoldfastError fail the test. */
async function outcomesOf(calls: readonly Promise<unknown>[]): Promise<Outcome[]> {
  return Promise.all(
    calls.map((call) =>
      call.then(
        (): Outcome => 'done',
        (error: unknown): Outcome => {
          if (!(error instanceof HoldfastError)) throw error
          expect(error.mayHaveBeenApplied).toBe(error.code === 'OUTCOME_UNKNOWN')
          return error.mayHaveBeenApplied ? 'unknown' : 'definite'
        },
      ),
    ),
  )
}

describe('a node that is stopped during calls', () => {
  test('settles every call in a single-node cluster, and keeps the acknowledged writes', async () => {
    const [node] = await fixture.cluster(1)
    const db = await fixture.connect([node!])
    const keys = Array.from({ length: 400 }, (_, i) => `k${i}`)
    const writes = keys.map((key) => db.put(key, key, { timeout: 2_000 }))
    // Attach the handlers now, to avoid unhandled rejections.
    const readOutcomes = outcomesOf(keys.map((key) => db.get(key, { timeout: 2_000 })))
    const writeOutcomes = outcomesOf(writes)
    await Promise.race(writes.map((write) => write.catch(() => {})))
    const lateOutcomes = outcomesOf(keys.map((key) => db.put(`more-${key}`, key, { timeout: 2_000 })))
    const stopped = node!.stop()
    const ended = await writeOutcomes
    const endedMore = await lateOutcomes
    expect(await readOutcomes).not.toContain('unknown')
    await stopped
    await node!.start()
    const written = await db.getMany(keys)
    const writtenMore = await db.getMany(keys.map((key) => `more-${key}`))
    for (const [outcomes, found] of [
      [ended, written],
      [endedMore, writtenMore],
    ] as const) {
      for (const [i, outcome] of outcomes.entries()) {
        if (outcome === 'done') expect(found[i]).toBe(keys[i])
        if (outcome === 'definite') expect(found[i]).toBeUndefined()
      }
    }
  })

  test('fails no call in a three-node cluster, because the SDK retries on the other nodes', async () => {
    const nodes = await fixture.cluster(3, ['m'])
    const db = await fixture.connect(nodes)
    const { nodes: listed } = await db.cluster.status()
    const busiest = listed.toSorted((a, b) => b.leaders - a.leaders)[0]!
    const node = nodes.find(({ client }) => client === busiest.address)!
    const writes = Array.from({ length: 200 }, (_, i) => db.put(`${i % 2 === 0 ? 'a' : 'z'}${i}`, i))
    await Promise.race(writes)
    await node.stop()
    expect(new Set(await outcomesOf(writes))).toEqual(new Set(['done']))
    await node.start()
    await waitUntilServing(db, { nodes: 3, ranges: 3 })
  })

  test('stops once and releases its directory, even if stopped twice while joining', async () => {
    const [member] = await fixture.cluster(1)
    const joiner = await fixture.node([member!.peer])
    await joiner.start()
    await Promise.all([joiner.stop(), joiner.stop()])
    await joiner.start()
    await joiner.joined()
  })

  test('fails unary calls with an error code, or closes their connection', async () => {
    const [node] = await fixture.cluster(1)
    const call = protoClient(node!.client, fixture)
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
