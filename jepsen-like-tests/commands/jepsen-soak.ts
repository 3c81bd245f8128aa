// npm run jepsen -- soak [--minutes N --seed N --out DIR]
import { join } from 'node:path'
import { runCommand } from '../runner/command.js'
import { allNemeses } from '../nemeses/index.js'
import type { Nemesis } from '../nemeses/types.js'
import { inOwnNetwork, makeNetwork } from '../network/index.js'
import { pick, seeded, shuffled } from '../runner/random.js'
import { soakBars } from '../runner/mixes.js'
import { describeResult, summaryTable } from '../runner/report.js'
import { type RunResult, runJepsen } from '../runner/run.js'
import { workloads } from '../workloads/index.js'
import { register } from '../workloads/register.js'

const NEMESES = [2, 3, 4, 6]
const OTHERS = [0, 1, 2]

const ended = await inOwnNetwork()
if (ended !== null) process.exit(ended)

await runCommand(
  {
    name: 'jepsen -- soak',
    about: 'Consecutive jepsen runs, each with random workloads, nemeses and number of nodes.',
    settings: {
      minutes: { value: 60, min: 1, max: 10_000, about: 'no run starts after this time' },
      seed: { value: 1, min: 0, max: 2 ** 31, about: 'seed of the first run; later runs count on from it' },
      out: {
        value: '',
        about: 'folder with one folder per run; default: .holdfast/jepsen/soak-<process id>',
      },
    },
    secondsMax: ({ minutes }) => minutes * 60 + soakBars.secondsMax + 600,
  },
  async ({ minutes, seed, out }, scope) => {
    const untilMs = performance.now() + minutes * 60_000
    const folder = out === '' ? join('.holdfast', 'jepsen', `soak-${process.pid}`) : out
    const results: RunResult[] = []
    for (let at = 0; performance.now() < untilMs; at++) {
      const random = seeded(seed + at)
      const nodes = pick(random, [3, 3, 5])
      const others = workloads.filter((workload) => workload !== register)
      const chosen = [register, ...shuffled(random, others).slice(0, pick(random, OTHERS))]
      const options = {
        name: `${at + 1}:${chosen.map(({ name }) => name).join('+')}`,
        workloads: chosen,
        nemeses: shuffled(random, fitting(nodes)).slice(0, pick(random, NEMESES)),
        seed: seed + at,
        nodes,
        out: join(folder, String(at + 1)),
        bars: soakBars,
        makeNetwork,
      }
      const result = await runJepsen(options, scope)
      console.log(`${describeResult(result, options.out)}\n`)
      results.push(result)
    }
    console.log(summaryTable(results))
    return results.flatMap(({ findings, name }) => findings.map(({ what }) => `${name}: ${what}`))
  },
)

function fitting(nodes: number): Nemesis[] {
  return allNemeses().filter(({ nodesMin = 3 }) => nodesMin <= nodes)
}
