import { describe, expect, it } from 'vitest'
import type { Reply, Request } from '../../../src/common/protocol/requests.js'
import { ClientCounters } from '../../../src/testing/simulator/workload/client-counters.js'

const write = (session: string, sequence: number) =>
  ({ kind: 'write', origin: { session, sequence } }) as never as Request
const get = { kind: 'get' } as Request
const rejection = (code: string) => ({ kind: 'error', error: { code } }) as never as Reply

describe('the client counters', () => {
  it('count a write with a repeated session and sequence number as a retry', () => {
    const counters = new ClientCounters()
    counters.countRequests([write('a', 1), get, write('b', 1)])
    expect(counters.counts).toEqual({})
    counters.countRequests([write('a', 2), write('b', 1)])
    counters.countRequests([write('a', 1), get])
    expect(counters.counts).toEqual({ retried: 2 })
  })

  it('count error replies by code', () => {
    const counters = new ClientCounters()
    counters.countReplies([
      rejection('NOT_LEADER'),
      { kind: 'rows' } as Reply,
      rejection('NOT_LEADER'),
      rejection('SESSION_EXPIRED'),
    ])
    expect(counters.counts).toEqual({ 'rejected NOT_LEADER': 2, 'rejected SESSION_EXPIRED': 1 })
  })
})
