import { describe, expect, it, vi } from 'vitest'
import { HoldfastClient } from '../../../src/client/holdfast.js'
import { type SimulatedCluster, simulate } from '../../../src/testing/simulate.js'
import { SimCluster } from '../../../src/testing/simulator/cluster.js'

function simulated(body: (cluster: SimulatedCluster) => Promise<void>): () => Promise<void> {
  return () => {
    const cluster = simulate({ seed: 'locks', nodes: 1 })
    return cluster.run(() => body(cluster))
  }
}

describe('a lock', () => {
  it(
    'is renewed beyond its TTL, and passes to a waiter as soon as it is released',
    simulated(async ({ db, clock }) => {
      const first = await db.lock('l', { ttl: '1s' })
      const waiting = db.lock('l')
      await clock.sleep(3_500)
      expect(await db.tryLock('l')).toBeUndefined()
      expect(first.signal.aborted).toBe(false)
      await db.batch([first.guard, { put: 'a', value: 1 }])
      const releasedAtMs = clock.nowMs()
      await first.release()
      expect((await waiting).token).toBeGreaterThan(first.token)
      expect(clock.nowMs() - releasedAtMs).toBeLessThan(100)
      expect(first.signal.aborted).toBe(true)
    }),
  )

  it(
    'of a dead client is free after its TTL',
    simulated(async (cluster) => {
      const holder = cluster.client()
      const { signal } = await holder.lock('l', { ttl: '2s' })
      const startMs = cluster.clock.nowMs()
      await holder.close()
      await cluster.db.lock('l')
      expect(cluster.clock.nowMs() - startMs).toSatisfy((ms: number) => ms > 1_900 && ms < 2_200)
      expect(signal.aborted).toBe(true)
    }),
  )

  it(
    'that was lost cannot write, renew, or release its successor',
    simulated(async ({ db, clock }) => {
      const lost = await db.lock('l', { ttl: '1s' })
      await db.delete('l')
      const successor = await db.lock('l')
      await expect(db.batch([lost.guard, { put: 'a', value: 1 }])).rejects.toMatchObject({ code: 'CONDITION_FAILED' })
      await clock.sleep(400)
      expect(lost.signal.reason.message).toContain('has expired or was deleted')
      await lost.release()
      await db.batch([successor.guard, { put: 'a', value: 2 }])
    }),
  )

  it(
    'warns its holder before it expires in an outage, which a waiter outlasts',
    simulated(async (cluster) => {
      const lost = await cluster.db.lock('l', { ttl: '2s' })
      const { signal, token } = lost
      const waiting = cluster.client().lock('l', { ttl: '1s' })
      cluster.crash(1)
      await cluster.clock.sleep(1_650)
      expect(signal.reason.message).toContain('could not be renewed in time')
      await lost.release()
      await cluster.clock.sleep(12_000)
      cluster.restart(1)
      const next = await waiting
      await cluster.clock.sleep(500)
      expect(next.token).toBeGreaterThan(token)
      expect(next.signal.aborted).toBe(false)
    }),
  )

  it(
    'is not left behind by a caller that gives up while its put is in flight',
    simulated(async (cluster) => {
      const { db, clock } = cluster
      await db.get('l')
      cluster.pause(1)
      await expect(db.lock('l', { timeout: 100 })).rejects.toMatchObject({ code: 'DEADLINE_EXCEEDED' })
      cluster.resume(1)
      await clock.sleep(200)
      expect(await cluster.client().tryLock('l')).toBeDefined()
    }),
  )

  it('is renewed ahead of a backlog of guarded writes', async () => {
    const cluster = new SimCluster({ seed: 'locks', limits: { clientRequestsInFlightMax: 4 } })
    await cluster.start()
    const db = cluster.client()
    await cluster.run(async () => {
      await db.cluster.split('m')
      const { guard, signal } = await db.lock('l', { ttl: '1s' })
      const startMs = cluster.nowMs
      await Promise.all(
        Array.from({ length: 200 }, (_, n) => db.batch([guard, { put: `x${n}`, value: n }], { timeout: '1m' })),
      )
      expect(cluster.nowMs - startMs).toBeGreaterThan(1_000)
      expect(signal.aborted).toBe(false)
    })
  })

  it('outlasts a disk that is briefly full', async () => {
    const cluster = new SimCluster({ seed: 'locks', nodes: 1 })
    await cluster.start()
    const { signal } = await cluster.run(() => cluster.client().lock('l', { ttl: '3s' }))
    const { usage } = cluster.node(1).disk
    usage.freeBytes = 0.9 * usage.reserveBytes
    await cluster.runFor(1_500)
    usage.freeBytes = null
    await cluster.runFor(3_000)
    expect(signal.aborted).toBe(false)
  })

  it('serves the waiters of one client in order, with a constant number of writes each', async () => {
    const cluster = new SimCluster({ seed: 'locks', nodes: 1 })
    await cluster.start()
    const { core } = cluster.clientCore()
    const db = new HoldfastClient(core, 'msgpack')
    const write = vi.spyOn(core, 'write')
    const served: number[] = []
    const hold = async (n: number): Promise<void> => {
      // Every other waiter gives up.
      const lock = await db.lock('l', { timeout: n % 2 === 1 ? 20 : '1m' })
      served.push(n)
      await core.sleep(30)
      await lock.release()
    }
    const waiters = Array.from({ length: 60 }, (_, n) => n)
    await cluster.run(() => Promise.allSettled(waiters.map(hold)))
    expect(write.mock.calls.length).toBeLessThan(5 * served.length)
    expect(served).toEqual(waiters.filter((n) => n % 2 === 0))
  })

  it.each([0, 30, 900])('takes two requests for a turn of %i ms among the callers of one client', async (holdMs) => {
    const cluster = new SimCluster({ seed: 'locks', nodes: 1 })
    await cluster.start()
    const { core } = cluster.clientCore()
    const db = new HoldfastClient(core, 'msgpack')
    const requests = (['write', 'get', 'scanPage', 'changes'] as const).map((name) => vi.spyOn(core, name))
    const callers = ['a', 'b', 'c', 'd']
    const rounds = [1, 2, 3]
    const events: string[] = []
    const takeTurns = async (caller: string): Promise<void> => {
      for (const _ of rounds) {
        const lock = await db.lock('l')
        events.push(`${caller} enters`)
        await core.sleep(holdMs)
        events.push(`${caller} leaves`)
        await lock.release()
      }
    }
    await cluster.run(() => Promise.all(callers.map(takeTurns)))
    expect(events).toEqual(rounds.flatMap(() => callers.flatMap((name) => [`${name} enters`, `${name} leaves`])))
    expect(requests.map(({ mock }) => mock.calls.length)).toEqual([2 * callers.length * rounds.length, 0, 0, 0])
  })

  it(
    'passes to a waiter of the same client if somebody deletes it, long before the holder notices',
    simulated(async ({ db, clock }) => {
      await db.lock('l', { ttl: '1h' })
      const waiting = db.lock('l')
      await db.delete('l')
      const deletedAtMs = clock.nowMs()
      await waiting
      expect(clock.nowMs() - deletedAtMs).toBeLessThan(1_100)
    }),
  )

  it(
    'keeps a waiter of its own client ahead of a client that arrives later in a long turn',
    simulated(async (cluster) => {
      const { db, clock } = cluster
      const held = await db.lock('l')
      const own = db.lock('l')
      await clock.sleep(1_200)
      const later = cluster.client().lock('l')
      await clock.sleep(200)
      await held.release()
      await (await own).release()
      expect((await later).token).toBeGreaterThan((await own).token)
    }),
  )

  it(
    'explains why it was not acquired',
    simulated(async ({ db, clock }) => {
      await db.lock('l')
      await expect(db.lock('l', { timeout: '1s' })).rejects.toThrow('not acquired within 1s: it has another holder')
      const stop = new AbortController()
      clock.setTimer(100, () => stop.abort())
      await expect(db.lock('l', { signal: stop.signal })).rejects.toMatchObject({ code: 'CANCELLED' })
      await expect(db.lock('l', { ttl: 0 })).rejects.toThrow('ttl is 0; expected a duration from 1s to 1d')
      await db.put('data', 1)
      await expect(db.lock('data')).rejects.toThrow('holds a value that is not a lock')
      await expect(db.tryLock('data')).rejects.toThrow('holds a value that is not a lock')
    }),
  )
})

it(
  'an election shows each leader once, however often it renews',
  simulated(async ({ db, clock }) => {
    const election = db.election<{ name: string }>(['leader'])
    const observer = election.observe()[Symbol.asyncIterator]()
    const observed = [await observer.next()]
    const ann = await election.campaign({ name: 'Ann' }, { ttl: '1s' })
    const bob = election.campaign({ name: 'Bob' })
    await clock.sleep(2_000)
    expect(await election.leader()).toEqual({ name: 'Ann' })
    await ann.release()
    await db.batch([(await bob).guard])
    while (observed.length < 4) observed.push(await observer.next())
    expect(observed.map(({ value }) => value?.name)).toEqual([undefined, 'Ann', undefined, 'Bob'])
  }),
)

it(
  'the guard of a leader holds for any kind of value',
  simulated(async ({ db }) => {
    const values = [null, 5n, -0, 2 ** 40, new Date(5), new Uint8Array(2), { a: undefined, 1: [1.5] }]
    for (const value of values) {
      const lock = await db.election('leader').campaign(value)
      await expect(db.batch([lock.guard])).resolves.toBeDefined()
      await lock.release()
    }
  }),
)
