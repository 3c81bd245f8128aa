import { describe, expect, it } from 'vitest'
import type { LeasesRequest } from '../../../../src/app/runtime/base/messages.js'
import { LeaseTable } from '../../../../src/app/runtime/owner/presence/lease-table.js'

function request(server: string, sequence: number, changes: Partial<LeasesRequest>): LeasesRequest {
  return { op: 'leases', type: 'room', id: 'a', server, sequence, renewed: [], lapsed: [], released: [], ...changes }
}

function renewal(value: number, changedAt: number): Partial<LeasesRequest> {
  return { renewed: [{ id: 1, caller: 'ann', input: { value: Uint8Array.of(value), changedAt } }] }
}

describe('the leases of an entity', () => {
  it('ignore a renewal that its release has overtaken', () => {
    const table = new LeaseTable(() => {})
    table.apply(request('one', 2, { released: [1] }))
    table.apply(request('one', 1, renewal(7, 0)))
    expect(table.has('ann')).toBe(false)
  })

  it('take the input that has changed last, in whatever order the servers report', () => {
    const table = new LeaseTable(() => {})
    table.apply(request('one', 1, renewal(2, 200)))
    table.apply(request('two', 1, renewal(1, 100)))
    expect(table.inputs.get('ann')).toEqual(Uint8Array.of(2))
  })

  it('keep the identity of an input that is renewed unchanged', () => {
    const table = new LeaseTable(() => {})
    table.apply(request('one', 1, renewal(1, 100)))
    const before = table.inputs.get('ann')
    table.apply(request('one', 2, renewal(1, 100)))
    expect(table.inputs.get('ann')).toBe(before)
  })

  it.each(['its socket has lapsed', 'its server has been silent for 5 s'])('lose only the input once %s', (cause) => {
    const table = new LeaseTable(() => {})
    table.apply(request('one', 1, renewal(1, 100)))
    if (cause === 'its socket has lapsed') table.apply(request('one', 2, { lapsed: [1] }))
    else while (table.sweeps <= 10) table.sweep()
    expect([table.has('ann'), table.inputs.size]).toEqual([true, 0])
  })

  it('are limited in number', () => {
    const table = new LeaseTable(() => {})
    const renewed = Array.from({ length: 20_001 }, (_, id) => ({ id, caller: `${id}`, input: null }))
    expect(table.apply(request('one', 1, { renewed }))).toBe(false)
    expect([...table.callers]).toHaveLength(20_000)
  })
})
