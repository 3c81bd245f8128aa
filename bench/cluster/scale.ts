// Shows how throughput grows with more nodes and hosts. They all share this machine, so each gets a small CPU quota,
// which stands in for a machine of its own. The warm-up has no quota, or V8 would still be compiling minutes later.
// So there is no cold figure to compare with.
import { availableParallelism } from 'node:os'
import { runCommand, UsageError } from '../../jepsen-like-tests/runner/command.js'
import { printTable, sendResults } from '../lib/report.js'
import { CpuQuota } from '../lib/scale/cpu-quota.js'
import { measureHosts } from '../lib/scale/hosts.js'
import { measureNodes, type NodeThroughput } from '../lib/scale/nodes.js'
import { placementTable, scaleTable } from '../lib/scale/report.js'
import type { ScaleResults } from '../lib/scale/results.js'
import { withScope } from '../lib/scale/saturate.js'

/** The rest of the machine is left to the callers and the kernel. */
const MACHINE_PERCENT_MAX = 75
const SIZE_MAX = 64

await runCommand(
  {
    name: 'bench -- scale',
    about:
      'Measures puts and gets with more and more nodes, and entity commands with more and more hosts. Each node or host\n' +
      'has a CPU quota. Needs Linux, and root or a delegated cgroup. Takes about seven minutes.',
    settings: {
      nodes: { value: '3,6,9', about: 'numbers of nodes, or none' },
      hosts: { value: '1,2,4', about: 'numbers of hosts, or none' },
      quota: { value: 15, min: 5, max: 400, about: 'CPU time of each node or host, in percent of a core' },
      ranges: { value: 36, min: 3, max: 512, about: 'number of ranges' },
      callers: { value: 64, min: 1, max: 512, about: 'callers for each node or host' },
      'warm-up': { value: 5_000, min: 10, max: 100_000, about: 'calls of warm-up for each process and workload' },
      rounds: { value: 5, min: 1, max: 99, about: 'number of rounds' },
      seconds: { value: 3, min: 1, max: 60, about: 'duration of each round' },
    },
    secondsMax: (settings) => 1_800 + settings['warm-up'] / 10 + 50 * settings.rounds * settings.seconds,
  },
  async (settings, scope) => {
    const nodeSizes = parseSizes('nodes', settings.nodes, 3)
    const hostSizes = parseSizes('hosts', settings.hosts, 1)
    checkCapacity({ processes: Math.max(0, ...nodeSizes, ...hostSizes), percent: settings.quota })
    const options = {
      quota: CpuQuota.open(settings.quota, scope),
      callersPerProcess: settings.callers,
      warmUpCallsPerProcess: settings['warm-up'],
      ranges: settings.ranges,
      rounds: settings.rounds,
      seconds: settings.seconds,
    }
    const nodes: NodeThroughput[] = []
    for (const size of nodeSizes) {
      nodes.push(...(await withScope(scope, (inner) => measureNodes(size, { ...options, sizes: nodeSizes }, inner))))
      process.stderr.write(`${size} nodes measured after ${Math.round(process.uptime())} s\n`)
    }
    const hosts = hostSizes.length === 0 ? [] : await measureHosts({ ...options, sizes: hostSizes }, scope)
    const results: ScaleResults = { quotaPercent: settings.quota, callersPerProcess: settings.callers, nodes, hosts }
    for (const { headings, rows } of [scaleTable(results), placementTable(results)]) printTable(headings, rows)
    await sendResults(results)
    return null
  },
)

function parseSizes(option: string, text: string, min: number): number[] {
  if (text === 'none') return []
  const sizes = text.split(',').map(Number)
  if (!sizes.every((size) => Number.isInteger(size) && size >= min && size <= SIZE_MAX))
    throw new UsageError(`--${option}: expected none, or a list of numbers from ${min} to ${SIZE_MAX}, got ${text}`)
  return [...new Set(sizes)].sort((a, b) => a - b)
}

/** Without spare cores, the benchmark would measure the machine instead of the quotas. */
function checkCapacity({ processes, percent }: { processes: number; percent: number }): void {
  const percentMax = Math.floor((MACHINE_PERCENT_MAX * availableParallelism()) / processes)
  if (percent > percentMax)
    throw new UsageError(`--quota: this machine can give ${processes} processes at most ${percentMax}, got ${percent}`)
}
