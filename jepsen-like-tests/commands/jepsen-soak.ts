// npm run jepsen -- soak [--minutes N --seed N --out DIR]
import { join } from 'node:path'
import { allNemeses } from '../nemeses/index.js'
import type { Nemesis } from '../nemeses/types.js'
import { createNetwork, reexecInNamespace } from '../network/index.js'
import { runCommand } from '../runner/command.js'
import { soakThresholds } from '../runner/mixes.js'
import { pick, seeded, shuffled } from '../runner/random.js'
import { describeResult, summaryTable } from '../runner/report.js'
import { runJepsen } from '../runner/run.js'
import type { RunResult } from '../runner/types.js'
import { workloads } from '../workloads/index.js'
import { register } from '../workloads/register.js'

const NEMESIS_COUNTS = [2, 3, 4, 6]
const EXTRA_WORKLOAD_COUNTS = [0, 1, 2]

const childExitCode = await reexecInNamespace()
if (childExitCode !== null) process.exit(childExitCode)

await runCommand(
  {
    name: 'jepsen -- soak',
    about: 'Consecutive jepsen runs, each with random workloads, nemeses and number of nodes.',
    settings: {
      minutes: { value: 60, min: 1, max: 10_000, about: 'no run starts after this time' },
      seed: { value: 1, min: 0, max: 2 ** 31, about: 'seed of the first run; each later run adds 1' },
      out: {
        value: '',
        about: 'folder with one folder per run; default: .holdfast/jepsen/soak-<process id>',
      },
    },
    secondsMax: ({ minutes }) => minutes * 60 + soakThresholds.secondsMax + 600,
  },
  async ({ minutes, seed, out }, scope) => {
    const untilMs = performance.now() + minutes * 60_000
    const folder = out === '' ? join('.holdfast', 'jepsen', `soak-${process.pid}`) : out
    const results: RunResult[] = []
    for (let index = 0; performance.now() < untilMs; index++) {
      const random = seeded(seed + index)
      const nodes = pick(random, [3, 3, 5])
      const others = workloads.filter((workload) => workload !== register)
      const chosen = [register, ...shuffled(random, others).slice(0, pick(random, EXTRA_WORKLOAD_COUNTS))]
      const options = {
        name: `${index + 1}:${chosen.map(({ name }) => name).join('+')}`,
        workloads: chosen,
        nemeses: shuffled(random, nemesesFor(nodes)).slice(0, pick(random, NEMESIS_COUNTS)),
        seed: seed + index,
        nodes,
        out: join(folder, String(index + 1)),
        thresholds: soakThresholds,
        createNetwork,
      }
      const result = await runJepsen(options, scope)
      console.log(`${describeResult(result, options.out)}\n`)
      results.push(result)
    }
    console.log(summaryTable(results))
    return results.flatMap(({ violations, name }) => violations.map(({ description }) => `${name}: ${description}`))
  },
)

function nemesesFor(nodes: number): Nemesis[] {
  return allNemeses().filter(({ nodesMin = 3 }) => nodesMin <= nodes)
}
