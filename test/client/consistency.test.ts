import { describe, expect, it } from 'vitest'
import { type ConsistencyOptions, weakReadOf } from '../../src/client/data/consistency.js'

describe('the consistency of a read', () => {
  it('is linearizable by default', () => {
    expect(weakReadOf({})).toBeUndefined()
    expect(weakReadOf({ consistency: 'linearizable' })).toBeUndefined()
    expect(weakReadOf({ consistency: 'leaderLease' })).toEqual({ kind: 'leaderLease' })
    expect(weakReadOf({ consistency: 'follower' })).toEqual({ kind: 'follower' })
    expect(weakReadOf({ consistency: 'stale', maxStaleness: 0 })).toEqual({ kind: 'stale', maxStaleMs: 0 })
  })

  it.each([
    [
      { consistency: 'eventual' },
      'consistency is "eventual"; expected one of linearizable, leaderLease, follower, stale',
    ],
    [{ consistency: 'stale' }, 'maxStaleMs is undefined; expected whole milliseconds, 0 or more, for a stale read'],
    [{ consistency: 'stale', maxStaleMs: -1 }, 'maxStaleMs is -1;'],
    [{ consistency: 'stale', maxStaleMs: 1.5 }, 'maxStaleMs is 1.5;'],
    [{ maxStaleMs: 5 }, "maxStaleMs is 5; expected undefined, as consistency is 'linearizable', not 'stale'"],
  ])('%o is refused with its value', (options, message) => {
    expect(() => weakReadOf(options as ConsistencyOptions)).toThrow(message)
  })
})
