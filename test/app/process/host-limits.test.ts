import { describe, expect, it, vi } from 'vitest'
import { deployedHostLimits, hostLimits } from '../../../src/app/process/host-limits.js'
import { withMemoryOptions } from '../../../src/app/runtime/owner/memory.js'

const MiB = 1024 * 1024

describe('the budget for decoded states', () => {
  it.each([
    [128, 16],
    [512, 24],
    [1_024, 56],
  ])('of a deployed host with %i MiB is %i MiB', (memoryMb, budgetMb) => {
    expect(deployedHostLimits(memoryMb).unpackedBytesMax).toBe(budgetMb * MiB)
  })

  it("follows the limit of the host's container", () => {
    vi.spyOn(process, 'constrainedMemory').mockReturnValueOnce(640 * MiB)
    expect(hostLimits().unpackedBytesMax).toBe(32 * MiB)
  })
})

it.each([
  ['deployed', deployedHostLimits],
  ['self-managed', hostLimits],
])('a %s host with 512 MiB caches fewer functions and queues fewer tasks', (_, limitsOf) => {
  expect(limitsOf(512)).toMatchObject({ executionBytesMax: 32 * MiB, pendingTasksMax: 16_384 })
})

it.each(['maxDecodedBytes', 'idleTimeout'])('the former option memory.%s is refused', (name) => {
  expect(() => withMemoryOptions(hostLimits(4_096), { [name]: 5 })).toThrow(`there is no option "${name}"`)
})
