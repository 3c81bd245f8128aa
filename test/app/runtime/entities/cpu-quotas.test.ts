import { expect, it, vi } from 'vitest'
import { appLimits } from '../../../../src/app/model/entity/limits.js'
import { NO_ARGUMENTS } from '../../../../src/app/model/entity/values/values.js'
import { CpuQuotas, cpuAccountsOf } from '../../../../src/app/runtime/owner/cpu-quotas.js'
import { CallerGuard } from '../../../../src/app/runtime/routing/caller-guard.js'
import { realClock } from '../../../../src/client/real-ports.js'

const EVE = cpuAccountsOf('eve', ['office', 100, 400])

function newHost() {
  const time = { nowMs: 0, cpuMs: 0 }
  const run = <T>(_: unknown, action: () => T) => action()
  const quotas = new CpuQuotas({
    clock: { ...realClock, monotonicMs: () => time.nowMs },
    userCode: { runEntity: run, runHandler: run, cpuTimeMs: () => time.cpuMs },
  })
  const work = ({ elapsedMs, cpuMs }: { elapsedMs: number; cpuMs: number }, accounts = EVE) =>
    quotas.meter(accounts, () => {
      time.nowMs += elapsedMs
      time.cpuMs += cpuMs
    })
  return { time, quotas, work }
}

it.each([1, 50, 900])('a caller that keeps asking for %d ms of work gets a tenth of the time', (ms) => {
  const { time, quotas, work } = newHost()
  while (time.nowMs < 600_000) {
    if (quotas.isExhausted(EVE)) time.nowMs += 100
    else work({ elapsedMs: ms, cpuMs: ms })
    quotas.sweep()
  }
  expect(time.cpuMs / time.nowMs).toBeCloseTo(0.1)
})

it.each([
  ['a pause at a breakpoint', { elapsedMs: 60_000, cpuMs: 1 }],
  ['the work of other threads', { elapsedMs: 100, cpuMs: 6_000 }],
])('a caller does not pay for %s', (_, cost) => {
  const { quotas, work } = newHost()
  work(cost)
  expect(quotas.isExhausted(EVE)).toBe(false)
})

it('a request that claims a tiny quota for a caller does not lock that caller out', () => {
  const { quotas, work } = newHost()
  work({ elapsedMs: 1, cpuMs: 1 }, cpuAccountsOf('eve', ['office', 1e-9, 1e-9]))
  expect(quotas.isExhausted(EVE)).toBe(false)
})

it('a command keeps its quotas if its server lacks the permission host', () => {
  const server = {
    user: 'web',
    requireApp() {},
    auditsCalls: () => false,
    identity: { permissions: () => ({ allowsApp: () => false }) },
  }
  const directory = { app: 'shop', entityTypes: new Map([['cart', { category: 'entity' }]]), nowMs: () => 1 }
  const guard = new CallerGuard(server as never, directory as never, appLimits)
  const visitor = ['office', 100, 400] as const
  const calls = [{ id: '1', issuedAt: 1, name: 'add', caller: 'eve', args: NO_ARGUMENTS, visitor }]
  const serve = vi.fn()
  guard.authorizeAndServe({ op: 'calls', type: 'cart', id: 'a', calls }, 1, () => {}, serve)
  expect(serve.mock.lastCall?.[0]).toMatchObject({ calls: [{ visitor }] })
})

it('a caller without the permission host cannot pass its query off as that of a step, which is never refused', () => {
  const reader = {
    user: 'reader',
    requireApp() {},
    auditsCalls: () => false,
    identity: { permissions: () => ({ allowsApp: () => false }) },
  }
  const directory = { app: 'shop', entityTypes: new Map([['cart', { category: 'entity' }]]) }
  const guard = new CallerGuard(reader as never, directory as never, appLimits)
  const query = { op: 'query', type: 'cart', id: 'a', view: 'total', caller: null, args: NO_ARGUMENTS } as const
  const serve = vi.fn()
  guard.authorizeAndServe({ ...query, isStale: false, isFromStep: true }, 1, () => {}, serve)
  expect(serve.mock.lastCall?.[0]).toEqual({ ...query, isStale: false })
})
