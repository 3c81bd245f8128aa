import { AsyncLocalStorage } from 'node:async_hooks'
import { setTimeout as sleep } from 'node:timers/promises'
import { promisify } from 'node:util'
import { afterEach, describe, expect, it, onTestFinished, vi } from 'vitest'
import { ClientCore } from '../../src/client/core.js'
import { HoldfastClient } from '../../src/client/holdfast.js'
import type { Holdfast } from '../../src/client/types.js'
import type { Version } from '../../src/common/base/ids.js'
import { LIMIT_NAMES, limits } from '../../src/common/base/limits.js'
import type { InjectedFault } from '../../src/testing/faults.js'
import { simulate } from '../../src/testing/simulate.js'
import { SimCluster } from '../../src/testing/simulator/cluster.js'
import { AcknowledgedWrites } from '../../src/testing/simulator/workload/acknowledged-writes.js'
import { RealTimeError } from '../../src/testing/simulator/world/timer-guard.js'

describe('a simulated cluster for users', () => {
  it('serves the SDK through a crash of the leader', async () => {
    const cluster = simulate({ seed: 1 })
    const found = await cluster.run(async () => {
      await cluster.db.put('a', 1)
      expect(cluster.crash('leader')).not.toBe(null)
      await cluster.db.put('b', 2)
      return cluster.db.getMany(['a', 'b'])
    })
    expect(found).toEqual([1, 2])
    await cluster.verify()
  })

  it('runs identically for the same seed and calls, and differently for another seed', async () => {
    const hashOf = async (seed: number) => {
      const cluster = simulate({ seed, faults: 'random', faultDuration: 4_000 })
      await cluster.run(async () => {
        for (let at = 0; at < 20; at++) {
          await cluster.db.put(`key ${at}`, at, { timeout: 30_000 }).catch(() => {})
          await cluster.clock.sleep(200)
        }
      })
      return cluster.hash
    }
    expect(await hashOf(5)).toBe(await hashOf(5))
    expect(await hashOf(5)).not.toBe(await hashOf(6))
  })

  it('supports several clients, partitions that heal, pauses and all other faults', async () => {
    const cluster = simulate({ seed: 2 })
    await cluster.run(async () => {
      await cluster.db.put('x', 'before')
      const endPartition = cluster.partition('leader', 'peers')
      await cluster.client().put('x', 'after', { timeout: 20_000 })
      expect(await cluster.db.get('x', { timeout: 20_000 })).toBe('after')
      endPartition()
      endPartition()
      const paused = cluster.pause(2)
      expect(paused).toBe(2)
      expect(cluster.pause(2)).toBe(null)
      cluster.resume(2)
      const free = cluster.inject({ kind: 'disk full', target: 3 })
      expect(free).not.toBe(null)
      free?.()
      expect(cluster.crash(1)).toBe(1)
      expect(cluster.crash(1)).toBe(null)
    })
    await cluster.verify()
  })

  it.each([1, 2, 3])('uses production limits, so a scan may pause for 80 s every 100 rows (seed %i)', async (seed) => {
    const cluster = simulate({ seed, nodes: 1 })
    const keys = Array.from({ length: 300 }, (_, at) => `key ${at}`)
    // The values are large enough that the scan needs several pages.
    const putAll = (letter: string) => Promise.all(keys.map((key) => cluster.db.put(key, letter.repeat(10_000))))
    const scanSlowly = async () => {
      await putAll('a')
      let letters = ''
      for await (const { value } of cluster.db.scan<string>({ prefix: 'key' })) {
        letters += value[0]
        if (letters.length % 100 !== 1) continue
        await putAll('b')
        await cluster.clock.sleep('80s')
      }
      return letters
    }
    expect(await cluster.run(scanSlowly, { timeout: '10m' })).toBe('a'.repeat(keys.length))
  })

  it.each(['none', 'random'] as const)(
    'has three nodes and production limits for any seed, with faults: %s',
    async (faults) => {
      const start = vi.spyOn(SimCluster.prototype, 'start').mockResolvedValue()
      onTestFinished(() => start.mockRestore())
      for (let seed = 0; seed < 30; seed++) {
        await simulate({ seed, faults }).run(async () => {})
        const cluster = start.mock.contexts[seed] as SimCluster
        expect(cluster.nodes).toHaveLength(3)
        expect(LIMIT_NAMES.filter((name) => cluster.limits[name] !== limits[name]).sort()).toEqual([
          'latestCacheBytes',
          'walLookaheadBytes',
          'walSegmentBytes',
        ])
      }
    },
  )

  it.each<InjectedFault>([
    ...(['crash', 'power off', 'kill', 'pause', 'drain', 'connection reset'] as const).map((kind) => ({
      kind,
      target: 1,
    })),
    ...(['disk full', 'disk hang', 'fsync failure', 'disk wipe', 'disk corruption'] as const).map((kind) => ({
      kind,
      target: 2,
    })),
    { kind: 'clock skew', target: 'leader', offset: '-5s' },
    { kind: 'slow network', delay: '20ms', loss: 0.1 },
  ])('recovers from an injected $kind', async (fault) => {
    const cluster = simulate({ seed: 1 })
    await cluster.run(async () => {
      await cluster.db.put('a', 1)
      await cluster.clock.sleep('1s')
      const endFault = cluster.inject(fault)
      expect(endFault).not.toBe(null)
      cluster.clock.setTimer('1s', endFault!)
      await cluster.db.put('a', 2)
    })
    await cluster.verify({ timeout: '20s' })
  })

  it('injects scheduled faults', async () => {
    const faults = [1, 2].map((target) => ({ kind: 'crash', target, at: 500, duration: '1s' }) as const)
    const cluster = simulate({ seed: 3, nodes: 5, faults, keepEvents: 2_000 })
    expect(cluster.nodes).toEqual([1, 2, 3, 4, 5])
    await cluster.run(() => cluster.clock.sleep(3_000))
    expect(cluster.lastEvents.join('\n')).toContain('crash')
    await cluster.verify()
  })

  it('has virtual time: a minute passes immediately', async () => {
    const cluster = simulate({ seed: 4, nodes: 1 })
    const before = cluster.clock.nowMs()
    const fired: string[] = []
    await cluster.run(
      async () => {
        cluster.clock.setTimer(10, () => fired.push('late'))
        cluster.clock.setTimer(5, () => fired.push('early'))
        const cancel = cluster.clock.setTimer(7, () => fired.push('never'))
        cancel()
        await cluster.clock.sleep(60_000)
      },
      { timeout: 120_000 },
    )
    expect(fired).toEqual(['early', 'late'])
    expect(cluster.clock.nowMs() - before).toBeGreaterThanOrEqual(60_000)
  })
})

describe('an acknowledged write', () => {
  /** Every third write is reported as done, but never sent. */
  function loseSome(): void {
    const write = ClientCore.prototype.write
    let count = 0
    vi.spyOn(ClientCore.prototype, 'write').mockImplementation(function (this: ClientCore, ...args) {
      if (++count % 3 > 0) return write.apply(this, args)
      const deletes = args[0].writes.filter(({ kind }) => kind === 'delete')
      return Promise.resolve({ version: 4_000_000_000_000_000 as Version, results: deletes.map(() => true) })
    })
  }
  const clients = ['db', 'client()'] as const
  const writes: readonly (readonly [string, (db: Holdfast, key: string) => Promise<unknown>])[] = [
    ['put', (db, key) => db.put(key, 1)],
    ['put under a condition', (db, key) => db.put(key, 1, { ifAbsent: true })],
    ['delete', (db, key) => db.delete(key)],
    ['batch', (db, key) => db.batch([{ put: key, value: 1 }, { delete: `${key} too` }])],
  ]

  afterEach(() => vi.restoreAllMocks())

  it.each(clients.flatMap((client) => writes.map((write) => [client, ...write] as const)))(
    'that is missing fails the run: %s, %s',
    async (name, _, write) => {
      loseSome()
      const cluster = simulate({ seed: 1 })
      const db = name === 'db' ? cluster.db : cluster.client()
      const running = cluster.run(async () => {
        for (let at = 0; at < 3; at++) await write(db, `key ${at}`)
      })
      await expect(running.then(() => cluster.verify())).rejects.toThrow(
        /violated a guarantee: a client was told .*"key 2"/,
      )
    },
  )

  it('is present for all kinds of calls, also next to failed ones and those of unknown outcome', async () => {
    const cluster = simulate({ seed: 3 })
    const other = cluster.client()
    const unknown: string[] = []
    await cluster.run(async () => {
      for (let at = 0; at < 40; at++) {
        const key = `key ${at % 5}`
        if (at % 10 === 5) cluster.clock.setTimer(900, cluster.partition('leader', 'peers'))
        const calls = [
          cluster.db.put(key, at, { timeout: 40 }),
          other.put(key, -at, { codec: 'json', timeout: 40 }),
          other.put(key, at, { ifAbsent: true }),
          other.delete(key, { timeout: 40 }),
          cluster.db.delete('never there'),
          other.batch([{ delete: key }, { put: `${key} too`, value: at }, { check: 'never there', ifAbsent: true }]),
          other.batch([{ check: 'never there', ifAbsent: true }]),
          cluster.db.put([key, at], new Uint8Array([at]), { codec: 'bytes' }),
        ]
        for (const ended of await Promise.allSettled(calls)) {
          if (ended.status === 'rejected') unknown.push(ended.reason.code)
        }
        await cluster.clock.sleep(50)
      }
    })
    expect(unknown).toContain('OUTCOME_UNKNOWN')
    expect(unknown).toContain('CONDITION_FAILED')
    await cluster.verify()
  })

  it.each([
    [
      'first',
      [
        { increment: 'z', by: 1 },
        { put: 'a', value: 1 },
      ],
    ],
    [
      'after a put',
      [
        { put: 'a', value: 1 },
        { increment: 'z', by: 1 },
      ],
    ],
    ['after a delete', [{ delete: 'a' }, { increment: 'z', by: 1 }]],
  ] as const)('is present for a batch across ranges whose increment comes %s', async (_, operations) => {
    const cluster = simulate({ seed: 1 })
    const count = await cluster.run(async () => {
      await cluster.db.put('a', 0)
      await cluster.db.cluster.split('m')
      await cluster.db.batch(operations)
      return cluster.db.get('z')
    })
    expect(count).toBe(1)
    await cluster.verify()
  })

  it('is reported if a replica lacks it at the end', async () => {
    const cluster = new SimCluster({ seed: 1 })
    await cluster.start()
    const acknowledged = new AcknowledgedWrites(cluster.records, (violation) => cluster.report(violation))
    const { core } = cluster.clientCore((...written) => acknowledged.onAcknowledged(...written))
    await cluster.run(() => new HoldfastClient(core, 'msgpack').put('a', 1))
    await cluster.runWhile(() => cluster.whyNotCaughtUp !== null, 5_000)
    acknowledged.checkReplicated(cluster.nodes)
    expect(cluster.violations).toEqual([])
    const { endpoint, store } = cluster.node(2)
    const replicas = [...store!.replicas].map(({ range, descriptor }) => ({ range, descriptor, clock: 5 }))
    acknowledged.checkReplicated([{ endpoint, store: { replicas } as never }])
    expect(cluster.violations).toEqual([
      expect.stringMatching(/^range 2 on node 2 is at version 5 and lacks "a" of version \d+, which was acknowledged$/),
    ])
  })
})

describe('real time inside run', () => {
  const waits: readonly (readonly [string, () => Promise<unknown>])[] = [
    ['setTimeout', () => new Promise((resolve) => setTimeout(resolve, 1))],
    ['setInterval', () => new Promise((resolve) => setInterval(resolve, 1))],
    ['setImmediate', () => new Promise((resolve) => setImmediate(resolve))],
    ['setTimeout of node:timers/promises', () => sleep(1)],
    ['setTimeout', () => promisify(setTimeout)(1)],
    ['AbortSignal.timeout', async () => AbortSignal.timeout(1)],
    ['Atomics.wait', async () => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1)],
  ]

  it('does not confuse run if a timer was promisified before, as Jest does', async () => {
    promisify(setTimeout)
    const cluster = simulate({ seed: 1, nodes: 1 })
    await cluster.run(async () => {
      expect(() => promisify(setTimeout)(1)).toThrow(RealTimeError)
      await cluster.db.put('a', 1)
    })
  })

  it.each(waits)('%s throws an error that names cluster.clock', async (name, wait) => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const waiting = cluster.run(async () => {
      await cluster.db.get('a')
      await wait()
    })
    await expect(waiting).rejects.toThrow(RealTimeError)
    await expect(waiting).rejects.toThrow(name)
    await expect(waiting).rejects.toThrow('cluster.clock.sleep')
  })

  it('throws in a timer callback, which runs in the async context of its caller', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const stored = new AsyncLocalStorage<string>()
    const found: unknown[] = []
    const tryRealTimer = () => {
      try {
        setTimeout(() => {}, 1)
      } catch (error) {
        found.push(error instanceof RealTimeError, stored.getStore())
      }
    }
    stored.run('before', () => cluster.clock.setTimer(1, tryRealTimer))
    await cluster.run(async () => {
      stored.run('inside', () => cluster.clock.setTimer(5, tryRealTimer))
      await cluster.clock.sleep(10)
      stored.run('later', () => cluster.clock.setTimer(1, tryRealTimer))
      cluster.crash(1)
    })
    await cluster.verify()
    expect(found).toEqual([true, 'before', true, 'inside', true, 'later'])
  })

  it('can be used by other code meanwhile, and is restored afterwards', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const real = [setTimeout, sleep]
    let running: Promise<unknown> | null = null
    await new Promise<void>((begun) => {
      running = cluster.run(async () => {
        begun()
        await cluster.db.put('a', 1)
      })
    })
    expect([setTimeout, sleep]).not.toEqual(real)
    await Promise.all([running, new Promise((resolve) => setTimeout(resolve)), new Promise(setImmediate)])
    expect([setTimeout, sleep]).toEqual(real)
  })

  it('waiting for anything else ends with an error that names cluster.clock', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    await expect(cluster.run(() => new Promise(() => {}), { timeout: 500 })).rejects.toThrow(
      /has not ended within 500 ms of virtual time.*cluster\.clock/,
    )
    await expect(cluster.run(() => cluster.db.put('a', 1))).resolves.toBeDefined()
  })

  it('a second run at the same time is rejected', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const first = cluster.run(() => cluster.db.put('a', 1))
    await expect(cluster.run(() => cluster.db.put('a', 2))).rejects.toThrow('run is in progress')
    await expect(cluster.verify()).rejects.toThrow('run is in progress: call verify when it has ended')
    await first
    const verified = cluster.verify()
    await expect(cluster.run(() => cluster.db.get('a'))).rejects.toThrow('verify is in progress')
    await verified
  })

  it('advancing a cluster inside a run is rejected', async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const other = simulate({ seed: 2, nodes: 1 })
    await cluster.run(async () => {
      await cluster.db.put('a', 1)
      await expect(cluster.verify()).rejects.toThrow('run is in progress: call verify when it has ended')
      await expect(other.run(() => other.db.put('a', 1))).rejects.toThrow('run was called inside the run of another')
      await expect(other.verify()).rejects.toThrow('verify was called inside the run of another')
    })
    await Promise.all([cluster.run(() => cluster.db.get('a')), other.run(() => other.db.put('a', 1))])
    await Promise.all([cluster.verify(), other.verify()])
  })

  it("an error of a timer callback is reported as the user's own, and the cluster continues", async () => {
    const cluster = simulate({ seed: 1, nodes: 1 })
    const cause = new Error('a bug')
    const fail = () => {
      throw cause
    }
    const failing = cluster.run(async () => {
      cluster.clock.setTimer(5, fail)
      await cluster.clock.sleep(50)
    })
    await expect(failing).rejects.toMatchObject({
      message: 'a callback of cluster.clock.setTimer threw Error: a bug',
      cause,
    })
    await cluster.run(() => cluster.db.put('a', 1))
    cluster.clock.setTimer(1, fail)
    cluster.crash(1)
    await expect(cluster.verify()).rejects.toThrow('threw Error: a bug')
    await cluster.verify()
  })
})
