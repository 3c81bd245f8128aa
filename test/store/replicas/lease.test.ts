import { beforeEach, describe, expect, it } from 'vitest'
import type { Term } from '../../../src/common/base/ids.js'
import { limits } from '../../../src/common/base/limits.js'
import { Lease, leaseMsOf } from '../../../src/store/replicas/replica/lease.js'

const LEASE_MS = leaseMsOf(limits)
const TERM = 3 as Term

class Clocks {
  monotonic = 5_000
  wall = 1_000_000

  monotonicMs(): number {
    return this.monotonic
  }

  wallMs(): number {
    return this.wall
  }

  pass(ms: number): void {
    this.monotonic += ms
    this.wall += ms
  }
}

let clocks: Clocks
let lease: Lease
const rounds = (lastRound: number, confirmedRound: number, options: { term?: number; mayLease?: boolean } = {}) =>
  lease.observe({
    term: (options.term ?? TERM) as Term,
    lastRound,
    confirmedRound,
    mayLease: options.mayLease ?? true,
  })

beforeEach(() => {
  clocks = new Clocks()
  lease = new Lease(clocks, LEASE_MS)
})

describe("a leader's lease", () => {
  it('is not valid before a majority has answered a round', () => {
    rounds(1, 0)
    expect(lease.isHeld()).toBe(false)
  })

  it('counts from when the round was sent, not from when it was answered', () => {
    rounds(1, 0)
    clocks.pass(LEASE_MS - 1)
    rounds(1, 1)
    expect(lease.isHeld()).toBe(true)
    clocks.pass(1)
    expect(lease.isHeld()).toBe(false)
  })

  it('is extended by every confirmed round that was sent later', () => {
    rounds(1, 0)
    clocks.pass(100)
    rounds(2, 1)
    clocks.pass(LEASE_MS - 1)
    expect(lease.isHeld()).toBe(false)
    rounds(3, 2)
    expect(lease.isHeld()).toBe(true)
    clocks.pass(1)
    expect(lease.isHeld()).toBe(false)
  })

  it('does not continue in another term, or if the replica lost leadership meanwhile', () => {
    rounds(1, 1)
    rounds(1, 0, { term: TERM + 1 })
    expect(lease.isHeld()).toBe(false)
    rounds(1, 1, { term: TERM + 1 })
    expect(lease.isHeld()).toBe(true)
    lease.observe(null)
    expect(lease.isHeld()).toBe(false)
  })

  it('ends for the rest of the term when a transfer begins', () => {
    rounds(1, 1)
    rounds(1, 1, { mayLease: false })
    expect(lease.isHeld()).toBe(false)
    rounds(2, 2)
    expect(lease.isHeld()).toBe(false)
  })

  it('ends according to the wall clock if the monotonic one stopped in a suspended machine', () => {
    rounds(1, 1)
    clocks.wall += LEASE_MS
    expect(lease.isHeld()).toBe(false)
  })

  it('ends when the wall clock is set back', () => {
    rounds(1, 1)
    clocks.wall -= 1
    expect(lease.isHeld()).toBe(false)
  })

  it('never expires if both clocks stop, which makes it weaker than ReadIndex', () => {
    rounds(1, 1)
    expect(lease.isHeld()).toBe(true)
  })
})
