import { expect, it, onTestFinished, vi } from 'vitest'
import { task } from '../../../src/app/index.js'
import { tasksIn } from '../../../src/app/model/workflow/api/task.js'
import { gatewayLimitsFor, withBrowserLimits } from '../../../src/app/process/browser-limits.js'
import { hostLimits, MEMORY_SHARES, memoryShareOf, memoryWarnings } from '../../../src/app/process/host-limits.js'
import { withMemoryOptions } from '../../../src/app/runtime/owner/memory.js'

const MiB = 1024 * 1024
const SHARES = Object.keys(MEMORY_SHARES) as (keyof typeof MEMORY_SHARES)[]

it.each([
  [128, 64],
  [512, 352],
  [1_024, 864],
])('the shares of a host with %i MiB add up to %i MiB', (memoryMb, budgetMb) => {
  expect(SHARES.reduce((sum, share) => sum + memoryShareOf(share, memoryMb), 0) / MiB).toBeCloseTo(budgetMb)
})

it('a self-managed host in a container has the limits of a deployed host of that size', () => {
  const deployed = hostLimits(512)
  const spy = vi.spyOn(process, 'constrainedMemory').mockReturnValue(512 * MiB)
  onTestFinished(() => spy.mockRestore())
  expect(hostLimits()).toEqual(deployed)
})

it('a host with twice the budget holds twice as much', () => {
  const [small, large] = [hostLimits(512), hostLimits(864)]
  for (const name of ['activationBytesMax', 'jobBytesMax', 'hostBytesMax', 'largeArgumentBytesMax'] as const)
    expect(large[name] / small[name]).toBeCloseTo(2)
})

it.each([
  [512, 1],
  [864, 2],
])('the limits on browsers and long polls with %i MiB follow the same budget', (memoryMb, budgets) => {
  const { watchesMax, streamsMax, reservedWatches } = gatewayLimitsFor(memoryMb)
  const { watchersMax } = withBrowserLimits(hostLimits(memoryMb), memoryMb)
  expect(watchesMax).toBe(budgets * 6_000)
  expect(streamsMax).toBe(budgets * 3_200)
  expect(watchersMax).toBe(budgets * 18_000)
  expect(reservedWatches).toBeGreaterThanOrEqual(budgets * 1_400)
})

it.each(['maxDecodedBytes', 'idleTimeout'])('the former option memory.%s is refused', (name) => {
  expect(() => withMemoryOptions(hostLimits(4_096), { [name]: 5 })).toThrow(`there is no option "${name}"`)
})

it("a host warns about each limit that is above its container's", () => {
  const spy = vi.spyOn(process, 'constrainedMemory').mockReturnValue(512 * MiB)
  onTestFinished(() => spy.mockRestore())
  const isolated = (memoryMb: number) => task(`uses-${memoryMb}`, { isolated: true, memoryMb }, () => {})
  const tasks = tasksIn([isolated(256), isolated(1_024), task('plain', () => {})])
  expect(memoryWarnings({ maxBytes: 600 * MiB }, tasks.values())).toEqual([
    expect.stringMatching(/^memoryMb of the task uses-1024@1 allows 1024 MiB, but .* only 512 MiB/),
    expect.stringMatching(/^memory.maxBytes allows 600 MiB/),
  ])
})
