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
    [{ consistency: 'stale' }, 'maxStaleness is undefined; expected a duration'],
    [{ consistency: 'stale', maxStaleness: -1 }, 'maxStaleness is -1;'],
    [{ consistency: 'stale', maxStaleness: 'soon' }, 'maxStaleness is "soon";'],
    [{ maxStaleness: 5 }, "maxStaleness is 5; expected undefined, as consistency is 'linearizable', not 'stale'"],
  ])('%o is rejected, and the error names the value', (options, message) => {
    expect(() => weakReadOf(options as ConsistencyOptions)).toThrow(message)
  })
})
