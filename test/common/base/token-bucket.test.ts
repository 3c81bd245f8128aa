import * as fc from 'fast-check'
import { expect, it } from 'vitest'
import { TokenBucket } from '../../../src/common/base/token-bucket.js'

const RATE = { capacity: 100, tokensPerMs: 2 }

it('starts full', () => {
  const bucket = new TokenBucket(RATE)
  expect([bucket.tokens, bucket.isFull]).toEqual([100, true])
})

it.each([
  { taken: 60, afterMs: 10, tokens: 60, isFull: false },
  { taken: 60, afterMs: 30, tokens: 100, isFull: true },
  { taken: 60, afterMs: 9_000, tokens: 100, isFull: true },
  { taken: 300, afterMs: 0, tokens: -200, isFull: false },
  { taken: 300, afterMs: 101, tokens: 2, isFull: false },
])('has $tokens tokens $afterMs ms after $taken were taken', ({ taken, afterMs, tokens, isFull }) => {
  const bucket = new TokenBucket(RATE, 0)
  bucket.take(taken)
  bucket.refill(afterMs)
  expect([bucket.tokens, bucket.isFull]).toEqual([tokens, isFull])
})

it('forgives the debt that would take longer than debtMsMax to pay off', () => {
  const bucket = new TokenBucket(RATE, 0)
  bucket.take(9_000, { debtMsMax: 5 })
  expect(bucket.tokens).toBe(-10)
})

it.each([
  { refunded: 20, tokens: 90 },
  { refunded: 50, tokens: 100 },
])('takes a refund of $refunded only up to its capacity', ({ refunded, tokens }) => {
  const bucket = new TokenBucket(RATE, 0)
  bucket.take(30)
  bucket.refund(refunded)
  expect(bucket.tokens).toBe(tokens)
})

it('neither loses nor gains tokens through a refill with an earlier time', () => {
  const bucket = new TokenBucket(RATE, 20)
  bucket.take(50)
  bucket.refill(10)
  expect(bucket.tokens).toBe(50)
  bucket.refill(20)
  expect(bucket.tokens).toBe(50)
})

it('follows a change of its rate and capacity', () => {
  const rate = { ...RATE }
  const bucket = new TokenBucket(rate, 0)
  bucket.take(100)
  Object.assign(rate, { capacity: 10, tokensPerMs: 1 })
  bucket.refill(5)
  expect(bucket.tokens).toBe(5)
  bucket.refill(50)
  expect(bucket.tokens).toBe(10)
})

it('agrees with the generic cell rate algorithm, which keeps only the time at which the bucket is full', async () => {
  const steps = fc.array(fc.record({ waitMs: fc.nat(80), cost: fc.nat(150) }))
  const property = fc.property(steps, (all) => {
    const bucket = new TokenBucket(RATE)
    let nowMs = 0
    let fullAtMs = 0
    for (const { waitMs, cost } of all) {
      nowMs += waitMs
      bucket.refill(nowMs)
      bucket.take(cost)
      fullAtMs = Math.max(fullAtMs, nowMs) + cost / RATE.tokensPerMs
      expect(bucket.tokens).toBe(RATE.capacity - (fullAtMs - nowMs) * RATE.tokensPerMs)
    }
  })
  await fc.assert(property)
})
