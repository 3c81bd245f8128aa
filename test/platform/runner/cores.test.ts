import { expect, it } from 'vitest'
import { CoreMeter } from '../../../src/platform/runner/node/cores.js'

type Files = (elapsedMs: number) => Record<string, string>

const V2: Files = (ms) => ({
  '/proc/self/cgroup': '0::/\n',
  '/sys/fs/cgroup/cpu.max': '150000 100000\n',
  '/sys/fs/cgroup/cpu.stat': `usage_usec ${1_200 * ms}\nuser_usec 1\n`,
})

/** On a machine with four cores, of which the first is busy, the second half busy, and the others idle. */
const CASES: [string, number, Files][] = [
  ['a system without /proc', 2.5, () => ({})],
  ['an affinity', 1.5, () => ({ '/proc/self/status': 'Name:\tnode\nCpus_allowed_list:\t0-1,3\n' })],
  ['a limit of cgroup v2', 0.3, V2],
  ['cgroup v2 without a limit', 2.5, (ms) => ({ ...V2(ms), '/sys/fs/cgroup/cpu.max': 'max 100000\n' })],
  ['a limit above what is idle', 2.5, (ms) => ({ ...V2(ms), '/sys/fs/cgroup/cpu.max': '800000 100000\n' })],
  ['a limit of a parent cgroup', 0.3, (ms) => ({ ...V2(ms), '/proc/self/cgroup': '0::/pod/runner\n' })],
  [
    'a limit of cgroup v1',
    1,
    (ms) => ({
      '/proc/self/cgroup': '4:memory:/docker/a\n2:cpu,cpuacct:/docker/a\n0::/\n',
      '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '200000\n',
      '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
      '/sys/fs/cgroup/cpuacct/cpuacct.usage': `${1e6 * ms}\n`,
    }),
  ],
  [
    'cgroup v1 without a limit',
    2.5,
    () => ({
      '/proc/self/cgroup': '1:cpu:/\n',
      '/sys/fs/cgroup/cpu/cpu.cfs_quota_us': '-1\n',
      '/sys/fs/cgroup/cpu/cpu.cfs_period_us': '100000\n',
    }),
  ],
]

it.each(CASES)('with %s, counts %d idle cores', (_, idleCores, files) => {
  let nowMs = 1_000
  const meter = new CoreMeter(
    { monotonicMs: () => nowMs },
    { readFile: (path) => files(nowMs)[path] ?? null, idleMsByCore: () => [0, nowMs / 2, nowMs, nowMs] },
  )
  nowMs += 4_000
  expect(meter.idleCores()).toBe(idleCores)
})

it('does not take a system that reports nothing for a busy one', () => {
  let nowMs = 0
  const meter = new CoreMeter({ monotonicMs: () => nowMs }, { readFile: () => null, idleMsByCore: () => [0, 0] })
  nowMs += 4_000
  expect(meter.idleCores()).toBeUndefined()
})
