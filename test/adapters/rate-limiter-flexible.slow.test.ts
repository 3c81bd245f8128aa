import { RateLimiterMemory, RateLimiterRes, RateLimiterUnion } from 'rate-limiter-flexible'
import { describe, expect, it } from 'vitest'
import { limitLogins } from '../../docs/snippets/adapters/rate-limiter-flexible.js'
import { RateLimiterHoldfast, type RateLimiterHoldfastOptions } from '../../src/adapters/rate-limiter-flexible.js'
import type { Holdfast } from '../../src/client/index.js'
import { ODD_NAMES, simulated, whileLeadersCrash } from './fixtures.js'

const open = (db: Holdfast, options: Partial<RateLimiterHoldfastOptions> = {}) =>
  new RateLimiterHoldfast({ storeClient: db, points: 2, duration: 10, ...options })

/** The limiter rejects with its result if it refuses, and with an error if the store fails. */
function resultOf(refusal: unknown): RateLimiterRes {
  if (refusal instanceof RateLimiterRes) return refusal
  throw refusal
}

const isAllowed = (limiter: RateLimiterHoldfast, key: string | number = 'ann') =>
  limiter.consume(key).then(
    () => true,
    (refusal) => !resultOf(refusal),
  )
const seconds = (result: RateLimiterRes | null) => Math.round(result!.msBeforeNext / 1_000)

describe('RateLimiterHoldfast', () => {
  it(
    'reports the points and the rest of the window, which later calls do not extend',
    simulated(async ({ db, clock }) => {
      const limiter = open(db)
      const first = await limiter.consume('ann')
      await clock.sleep('4s')
      const refused = await limiter.consume('ann', 2).catch(resultOf)
      expect(first.toJSON()).toMatchObject({ consumedPoints: 1, remainingPoints: 1, isFirstInDuration: true })
      expect(refused.toJSON()).toMatchObject({ consumedPoints: 3, remainingPoints: 0, isFirstInDuration: false })
      expect([first, refused, await limiter.get('ann')].map(seconds)).toEqual([10, 6, 6])
    }),
  )

  it.each([10, 0.25, 0.0105])(
    'leaves no counter after a window of %d s',
    simulated(async ({ db, clock }, duration: number) => {
      const limiter = open(db, { duration })
      await limiter.consume('ann', 2)
      await clock.sleep(duration * 1_000 + 1)
      expect(await limiter.get('ann')).toBeNull()
      expect(await db.count({ prefix: ['rate-limits'] })).toBe(0)
    }),
  )

  it(
    'refuses a fraction of a point',
    simulated(async ({ db }) => {
      await expect(open(db).consume('ann', 0.5)).rejects.toThrow('the number of points is 0.5; expected an integer')
    }),
  )

  it(
    'never ends a window of 0 s',
    simulated(async ({ db }) => {
      expect((await open(db, { duration: 0 }).consume('ann')).msBeforeNext).toBe(-1)
    }),
  )

  it(
    'keeps a key blocked forever, even if it is consumed again',
    simulated(async ({ db, clock }) => {
      const limiter = open(db, { duration: 1 })
      await limiter.block('ann', 0)
      await isAllowed(limiter)
      await clock.sleep('3s')
      expect(await isAllowed(limiter)).toBe(false)
    }),
  )

  it(
    'applies set, penalty, reward and delete to one counter',
    simulated(async ({ db }) => {
      const limiter = open(db)
      await limiter.set('ann', 5, 30)
      await limiter.penalty('ann', 3)
      const result = await limiter.reward('ann', 7)
      expect([result.consumedPoints, seconds(result)]).toEqual([1, 30])
      expect([await limiter.delete('ann'), await limiter.delete('ann')]).toEqual([true, false])
    }),
  )

  it.each<[string, string | number]>([...ODD_NAMES, ['a number', 7], ['no characters', '']])(
    'counts a key with %s',
    simulated(async ({ db }, _: string, key: string | number) => {
      const limiter = open(db, { keyPrefix: '', points: 1 })
      const outcomes = [await isAllowed(limiter, key), await isAllowed(limiter, `${key}`)]
      expect([...outcomes, await isAllowed(limiter, `${key}!`)]).toEqual([true, false, true])
    }),
  )

  it(
    'is refused by the stricter limiter of a union',
    simulated(async ({ db }) => {
      const union = new RateLimiterUnion(open(db, { keyPrefix: 'burst', points: 1 }), open(db, { keyPrefix: 'hour' }))
      await union.consume('ann')
      await expect(union.consume('ann')).rejects.toEqual({ burst: expect.any(RateLimiterRes) })
    }),
  )

  it(
    'fails without a quorum, unless it has an insurance',
    simulated(async (cluster) => {
      await open(cluster.db).consume('ann')
      // A window of 0 s starts no real timer.
      const insured = open(cluster.db, { insuranceLimiter: new RateLimiterMemory({ points: 9, duration: 0 }) })
      cluster.crash(1)
      cluster.crash(2)
      await expect(open(cluster.db).consume('ann')).rejects.toMatchObject({ name: 'HoldfastError' })
      expect((await insured.consume('ann')).remainingPoints).toBe(8)
    }),
  )

  it(
    'admits exactly the limit over four clients while leaders crash',
    simulated(async (cluster) => {
      const limiters = [1, 2, 3, 4].map(() => open(cluster.client(), { points: 500, duration: 3_600 }))
      const consume = async (limiter: RateLimiterHoldfast) => {
        const outcomes: boolean[] = []
        while (outcomes.length < 100) outcomes.push(await isAllowed(limiter))
        return outcomes
      }
      const { result, crashes } = await whileLeadersCrash(cluster, () => {
        return Promise.all([...limiters, ...limiters].map(consume))
      })
      expect(crashes).toBeGreaterThan(0)
      expect(result.flat().filter(Boolean)).toHaveLength(500)
      expect((await limiters[0]!.get('ann'))!.consumedPoints).toBe(800)
    }),
  )
})

it(
  'the example blocks an address on all servers for longer than its window',
  simulated(async (cluster) => {
    const [first, second] = [limitLogins(cluster.db), limitLogins(cluster.client())]
    const waits = []
    for (const server of [first, second, first, second, first, second]) waits.push(await server('203.0.113.7'))
    await cluster.clock.sleep('100s')
    expect([...waits, await first('203.0.113.7')]).toEqual([0, 0, 0, 0, 0, 600, 500])
  }),
)
