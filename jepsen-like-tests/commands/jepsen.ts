// npm run jepsen [-- --workload W --nemesis A,B --time S --seed N --nodes 3|5 --out DIR] [-- --ci]
import { join } from 'node:path'
import { createNetwork, reexecInNamespace } from '../network/index.js'
import { findNemeses, findWorkloads, formatChoices } from '../runner/choices.js'
import { runCommand, type Scope, UsageError } from '../runner/command.js'
import { ciMixes, ciThresholds, type Mix, skipsAllowed } from '../runner/mixes.js'
import { describeResult, summaryTable } from '../runner/report.js'
import { runJepsen } from '../runner/run.js'
import type { RunOptions, RunResult } from '../runner/types.js'

/** Low coverage thresholds for interactive runs, whose length is set by --time. */
const INTERACTIVE_THRESHOLDS = { ok: 100, keys: 1, okPerKey: 1, readRatio: 0, unknownRatio: 0 }

const childExitCode = await reexecInNamespace()
if (childExitCode !== null) process.exit(childExitCode)

await runCommand(
  {
    name: 'jepsen',
    about:
      'Injects faults into real processes, sockets and disks while clients record a history of their calls; then checks that history.',
    settings: {
      workload: { value: 'register', about: 'comma-separated workloads' },
      nemesis: { value: 'kill,pause,partition', about: 'comma-separated nemeses' },
      time: { value: 30, min: 1, max: 86_400, about: 'seconds with an active fault' },
      seed: { value: 1, min: 0, max: 2 ** 31, about: 'determines faults and calls' },
      nodes: { value: 3, min: 3, max: 5, about: 'number of nodes, 3 or 5' },
      out: {
        value: '',
        about: 'folder for history, faults, logs, timeline and summary; default: .holdfast/jepsen/<process id>',
      },
      mixes: { value: ciMixes.length, min: 1, max: ciMixes.length, about: 'with --ci: run only the first N mixes' },
      list: 'list all workloads and nemeses',
      ci: `run ${ciMixes.length} fixed mixes of workloads and nemeses, each until it has enough operations and faults`,
    },
    secondsMax: ({ ci, time }) => (ci ? ciMixes.length * (ciThresholds.secondsMax + 180) : 300 + time * 6),
  },
  async ({ workload, nemesis, time, seed, nodes, out, list, ci, mixes }, scope) => {
    if (list) {
      console.log(formatChoices())
      process.exit(0)
    }
    if (nodes === 4) throw new UsageError('--nodes: expected 3 or 5, got 4')
    const folder = out === '' ? join('.holdfast', 'jepsen', String(process.pid)) : out
    if (ci) return runCiMixes({ seed, folder, mixes }, scope)
    const options = optionsOf({ workload, nemesis, nodes }, seed)
    const thresholds = { ...INTERACTIVE_THRESHOLDS, faultSeconds: time, secondsMax: Math.max(120, 4 * time) }
    const log = (line: string): void => console.log(line)
    const result = await runJepsen({ ...options, out: folder, thresholds, log }, scope)
    console.log(`\n${describeResult(result, folder)}`)
    return result.violations.map((violation) => violation.description)
  },
)

function optionsOf({ workload, nemesis, nodes }: Mix, seed: number): Omit<RunOptions, 'out' | 'thresholds'> {
  const workloads = findWorkloads(workload)
  if (workloads.length === 0) throw new UsageError('--workload: expected at least one; see --list')
  const name = workloads.map((each) => each.name).join('+')
  return { name, workloads, nemeses: findNemeses(nemesis), nodes, seed, createNetwork }
}

async function runCiMixes(
  { seed, folder, mixes }: { seed: number; folder: string; mixes: number },
  scope: Scope,
): Promise<string[]> {
  const results: RunResult[] = []
  const violations: string[] = []
  for (const [index, mix] of ciMixes.slice(0, mixes).entries()) {
    const out = join(folder, `${index + 1}`)
    const options = optionsOf(mix, seed + index)
    // A group such as `partition` may include nemeses that need more nodes. They do not count as skipped.
    const nemeses = options.nemeses.filter(({ nodesMin = 3 }) => nodesMin <= mix.nodes)
    const result = await runJepsen({ ...options, nemeses, out, thresholds: ciThresholds }, scope)
    console.log(`${describeResult(result, out)}\n`)
    results.push(result)
    violations.push(
      ...result.violations.map(({ description }) => `${result.name}: ${description}`),
      ...forbiddenSkips(result),
    )
  }
  console.log(summaryTable(results))
  return violations
}

/** With HOLDFAST_NO_SKIP=1, returns a violation for each skipped nemesis that CI is required to run. */
function forbiddenSkips({ skipped }: RunResult): string[] {
  if (process.env.HOLDFAST_NO_SKIP !== '1') return []
  const forbidden = skipped.filter(({ nemesis }) => !skipsAllowed.has(nemesis))
  return forbidden.map(
    ({ nemesis, reason }) => `${nemesis} was skipped: ${reason} (a failure because HOLDFAST_NO_SKIP=1)`,
  )
}
