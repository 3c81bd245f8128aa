// The backlog of an ordered queue must cost disk, and not memory.
import { expect, it, onTestFinished, vi } from 'vitest'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { LIMITER } from '../../../../src/app/model/limit/protocol.js'
import { Shard } from '../../../../src/app/runtime/owner/shard.js'
import { isFullVolume } from '../../../support/volume.js'
import { limitsOf } from '../limits/fixtures.js'
import { KINDS, OrderedApp, range } from '../limits/ordered-fixtures.js'

const KEYS = isFullVolume ? 40 : 1
const RUNS_PER_KEY = isFullVolume ? 500 : 200
const STARTS_PER_COMMAND = 100
/** The front of a queue has about this many bytes for each waiter. */
const WAITER_BYTES_MAX = 100

it.for(KINDS)(
  `with %s, ${KEYS * RUNS_PER_KEY} waiting runs stay in the store, hold up no other key, and keep their order through a takeover`,
  {
    timeout: 900_000,
  },
  async (kind) => {
    const claim = vi.spyOn(Shard.prototype, 'claim')
    onTestFinished(() => claim.mockRestore())
    const loaded = (type: string) =>
      (claim.mock.contexts as Shard[])
        .filter(({ phase, key }) => phase === 'owned' && key.type === type)
        .flatMap(({ activations }) => [...activations.values()])
    const t = new OrderedApp({}, { kind })
    const keys = range(0, KEYS).map((at) => `key ${at} `)

    await t.cluster.run(
      async () => {
        const host = await t.cluster.host({ name: 'test', modules: t.modules, checkReplay: false })
        t.app = await t.cluster.app({ name: 'test', timeout: '2m' })
        await t.add(...keys.map((key) => ({ key, n: 0, does: 'holds' }) as const))
        for (const key of keys) {
          for (let from = 1; from <= RUNS_PER_KEY; from += STARTS_PER_COMMAND) {
            await t.add(...range(from, from + STARTS_PER_COMMAND).map((n) => ({ key, n })))
            await t.sleep(100)
          }
        }
        await t.add({ key: 'quiet', n: 0 })
        await t.sleep(1_000)
        expect(t.orderOf('quiet')).toEqual([0])

        await t.sleep(10_000)
        const queues = await limitsOf(t.cluster.db)
        expect(queues.map(({ waiting }) => waiting)).toEqual(keys.map(() => RUNS_PER_KEY))
        const stateBytes = Math.max(0, ...loaded(LIMITER.type).map(({ machine }) => machine!.measureStateBytes()))
        console.info(`${loaded('deliver').length} runs are in memory, and the largest limiter has ${stateBytes} bytes`)
        expect(loaded('deliver').length).toBeLessThanOrEqual(KEYS)
        expect(stateBytes).toBeLessThan(appLimits.inlineWaitersMax * WAITER_BYTES_MAX)
        expect(loaded('sender').map(({ machine }) => machine!.pending.messages.size)).toEqual([0])

        host.crash()
        await host.restart()
        await t.runOf(0, keys[0]).signal('go')
        await t.expectOrder(range(0, RUNS_PER_KEY + 1), keys[0])
        // The new owner has loaded only the runs whose turn has come.
        expect(loaded('deliver').length).toBeLessThanOrEqual(RUNS_PER_KEY + KEYS)
      },
      { timeout: '1h' },
    )
  },
)
