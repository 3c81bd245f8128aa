import { expect, it } from 'vitest'
import { CpuQuotas, cpuAccountsOf } from '../../../../src/app/runtime/owner/cpu-quotas.js'
import { realClock } from '../../../../src/client/real-ports.js'

const EVE = cpuAccountsOf('eve', ['office', 100, 400])

function newHost() {
  const time = { nowMs: 0, cpuMs: 0 }
  const run = <T>(_: unknown, action: () => T) => action()
  const quotas = new CpuQuotas({
    clock: { ...realClock, monotonicMs: () => time.nowMs },
    userCode: { runEntity: run, runHandler: run, cpuTimeMs: () => time.cpuMs },
  })
  const work = ({ elapsedMs, cpuMs }: { elapsedMs: number; cpuMs: number }) =>
    quotas.meter(EVE, () => {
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
