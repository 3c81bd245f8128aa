import { expect, it } from 'vitest'
import type { Plan } from '../../../src/platform/deploy/rows.js'
import { stopPartitionedHosts } from '../../../src/platform/runner/partitions.js'
import type { RunnerView } from '../../../src/platform/runner/plan.js'

function runnerThatMisses(...unreachable: string[]): RunnerView {
  return { freeMb: 0, idleCores: 0, isDraining: false, isLate: false, joinedAt: 0, processes: [], unreachable }
}

it.each([
  ['keeps the last ready host while its replacement starts', 'starting', 'ready'],
  ['loses its host once the replacement is ready', 'ready', 'stopping'],
])('a runner that no other can reach %s', (_, replacement, expected) => {
  const runners = new Map([
    ['a', runnerThatMisses('b')],
    ['b', runnerThatMisses('a')],
    ['c', runnerThatMisses('a')],
  ])
  // The report of a came first, and so b has lost its host.
  const hosts = [
    { runner: 'a', phase: 'ready' },
    { runner: 'b', phase: 'stopping' },
    { runner: 'c', phase: replacement },
  ]
  const plan = stopPartitionedHosts({ hosts } as unknown as Plan, runners)
  expect(plan.hosts.map(({ phase }) => phase)).toEqual([expected, 'stopping', replacement])
})
