// npm run jepsen [-- --workload W --nemesis A,B --time S --seed N --nodes 3|5 --out DIR] [-- --ci]
import { join } from 'node:path'
import { runCommand, type Scope, Usage } from '../runner/command.js'
import { inOwnNetwork, makeNetwork } from '../network/index.js'
import { findNemeses, findWorkloads, listing } from '../runner/choices.js'
import { ciBars, ciMixes, type Mix, skipsAllowed } from '../runner/mixes.js'
import { describeResult, summaryTable } from '../runner/report.js'
import { type RunOptions, type RunResult, runJepsen } from '../runner/run.js'

/** Minimum requirements for a run that a person watches. */
const FEW = { ok: 100, keys: 1, okPerKey: 1, readShare: 0, unknownShare: 0 }

const ended = await inOwnNetwork()
if (ended !== null) process.exit(ended)

await runCommand(
  {
    name: 'jepsen',
    about:
      'Injects faults into real processes, sockets and disks while clients record a history of their calls; then checks that history.',
    settings: {
      workload: { value: 'register', about: 'calls of the clients; several separated by commas' },
      nemesis: { value: 'kill,pause,partition', about: 'faults; several separated by commas' },
      time: { value: 30, min: 1, max: 86_400, about: 'seconds with an active fault' },
      seed: { value: 1, min: 0, max: 2 ** 31, about: 'determines faults and calls' },
      nodes: { value: 3, min: 3, max: 5, about: 'number of nodes, 3 or 5' },
      out: {
        value: '',
        about: 'folder for history, faults, logs, timeline and summary; default: .holdfast/jepsen/<process id>',
      },
      mixes: { value: ciMixes.length, min: 1, max: ciMixes.length, about: 'with --ci: run only the first N mixes' },
      list: 'list all workloads and nemeses',
      ci: `${ciMixes.length} fixed combinations, each until it has enough operations and faults`,
    },
    secondsMax: ({ ci, time }) => (ci ? ciMixes.length * (ciBars.secondsMax + 180) : 300 + time * 6),
  },
  async ({ workload, nemesis, time, seed, nodes, out, list, ci, mixes }, scope) => {
    if (list) {
      console.log(listing())
      process.exit(0)
    }
    if (nodes === 4) throw new Usage('--nodes: expected 3 or 5, got 4')
    const folder = out === '' ? join('.holdfast', 'jepsen', String(process.pid)) : out
    if (ci) return ciRuns({ seed, folder, mixes }, scope)
    const options = optionsOf({ workload, nemesis, nodes }, seed)
    const bars = { ...FEW, faultSeconds: time, secondsMax: Math.max(120, 4 * time) }
    const say = (line: string): void => console.log(line)
    const result = await runJepsen({ ...options, out: folder, bars, say }, scope)
    console.log(`\n${describeResult(result, folder)}`)
    return result.findings.map((finding) => finding.what)
  },
)

function optionsOf({ workload, nemesis, nodes }: Mix, seed: number): Omit<RunOptions, 'out' | 'bars'> {
  const workloads = findWorkloads(workload)
  if (workloads.length === 0) throw new Usage('--workload: expected at least one; see --list')
  const name = workloads.map((each) => each.name).join('+')
  return { name, workloads, nemeses: findNemeses(nemesis), nodes, seed, makeNetwork }
}

async function ciRuns({ seed, folder, mixes }: { seed: number; folder: string; mixes: number }, scope: Scope): Promise<string[]> {
  const results: RunResult[] = []
  const violations: string[] = []
  for (const [at, mix] of ciMixes.slice(0, mixes).entries()) {
    const out = join(folder, `${at + 1}`)
    const options = optionsOf(mix, seed + at)
    // A group stands for those of its members that are possible with this number of nodes.
    const nemeses = options.nemeses.filter(({ nodesMin = 3 }) => nodesMin <= mix.nodes)
    const result = await runJepsen({ ...options, nemeses, out, bars: ciBars }, scope)
    console.log(`${describeResult(result, out)}\n`)
    results.push(result)
    violations.push(...result.findings.map(({ what }) => `${result.name}: ${what}`), ...wronglySkipped(result))
  }
  console.log(summaryTable(results))
  return violations
}

/** A CI machine must be able to run everything else. */
function wronglySkipped({ skipped }: RunResult): string[] {
  if (process.env.HOLDFAST_NO_SKIP !== '1') return []
  const wrong = skipped.filter(({ nemesis }) => !skipsAllowed.has(nemesis))
  return wrong.map(({ nemesis, why }) => `${nemesis} was skipped: ${why} (with HOLDFAST_NO_SKIP=1 a failure)`)
}
