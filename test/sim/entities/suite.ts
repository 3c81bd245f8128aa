import { availableParallelism } from 'node:os'
import { parseArgs } from 'node:util'
import { describePlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { seedsFrom } from '../runner/jobs.js'
import { runJobs } from '../runner/pool.js'
import { formatTotals, totals } from '../runner/report.js'
import type { EntityPlan } from './plan.js'
import { type SuiteName, suites } from './seeds.js'
import type { EntityJob, EntityOutcome } from './simulation.js'

/** A simulation with a workload of its own. */
interface Suite {
  readonly name: SuiteName
  /** Undefined if the simulation chooses its faults as it runs. */
  readonly planOf?: (seed: number) => Pick<EntityPlan, 'store'>
  /**
   * The CI seeds must hit each of these limits and produce each of `requiredEvents`, or the checks would prove little.
   */
  readonly limits: readonly string[]
  readonly requiredEvents: readonly string[]
  /** The counts that are printed for each seed. */
  readonly printedCounts: readonly string[]
  /** Returns what is wrong with the counts of all seeds together. */
  readonly checkTotals?: (counts: ReadonlyMap<string, number>) => string[]
}

const usageOf = (
  name: string,
) => `usage: npm run sim -- ${name} [--seed N | --seeds COUNT --from SEED [--moves] | --ci] [--jobs N] [--verbose]
  Simulates ${name} with random faults, and checks all guarantees. The same seed gives the same run.
  --seed N       run one seed (default 1)
  --seeds COUNT  run this many seeds
  --from SEED    the first of them (default 1)
  --moves        only seeds with random placement operations, drains, and nodes that join and leave
  --ci           run the fixed list of every build, which must reach every limit and have every fault
  --jobs N       number of processes (default: one per core)
  --verbose      print the plan of each run, its faults, and what its hosts logged`

const EVENTS_KEPT = 1_000_000

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    seeds: { type: 'string' },
    from: { type: 'string' },
    jobs: { type: 'string' },
    moves: { type: 'boolean', default: false },
    ci: { type: 'boolean', default: false },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

export async function runSuite(suite: Suite): Promise<void> {
  if (values.help) console.log(usageOf(suite.name))
  else process.exitCode = await main(suite)
}

async function main(suite: Suite): Promise<number> {
  const began = performance.now()
  const first = numberOf('seed') ?? numberOf('from') ?? 1
  const { planOf } = suite
  if (values.moves && planOf === undefined) {
    console.error(`--moves does not apply to ${suite.name}, which moves no replicas`)
    return 2
  }
  const chosen = seedsFrom(first, values.moves ? (seed) => planOf!(seed).store : null)
  const seeds = values.ci
    ? suites[suite.name].seeds
    : Array.from({ length: numberOf('seeds') ?? 1 }, () => chosen.next().value)
  const outcomes: EntityOutcome[] = []
  await runJobs<EntityJob, EntityOutcome>({
    program: suites[suite.name].program,
    processes: numberOf('jobs') ?? availableParallelism(),
    jobs: seeds.map((seed) => ({ seed, keepEvents: values.verbose ? EVENTS_KEPT : 0 })).values(),
    onOutcome: (outcome) => {
      outcomes.push(outcome)
      show(suite, outcome)
    },
  })
  const counts = totals(outcomes.map((outcome) => outcome.counts))
  const hits = totals(outcomes.map(({ limitsHit }) => limitsHit))
  const row = (name: string, times: unknown) => `${name.padEnd(20)}${String(times).padStart(9)}`
  console.log(formatTotals(counts))
  if (seeds.length > 1 && suite.limits.length > 0) {
    console.log([row('limit', 'times hit'), ...suite.limits.map((name) => row(name, hits.get(name) ?? 0))].join('\n'))
  }
  const missing = values.ci
    ? [...suite.limits, ...suite.requiredEvents].filter((name) => (hits.get(name) ?? counts.get(name) ?? 0) === 0)
    : []
  const problems = [...missing.map((name) => `no seed hit ${name}`), ...(suite.checkTotals?.(counts) ?? [])]
  for (const problem of problems) console.log(`FAILED ${problem}`)
  const failed = outcomes.filter(({ violation }) => violation !== null).length
  console.log(
    `${seeds.length} seeds of ${suite.name}, ${failed} failed; ${Math.round((performance.now() - began) / 1000)} s`,
  )
  return failed + problems.length > 0 ? 1 : 0
}

function show(suite: Suite, { seed, hash, violation, virtualMs, counts, lastEvents }: EntityOutcome): void {
  if (values.verbose && suite.planOf !== undefined) {
    const { store, ...plan } = suite.planOf(seed)
    console.log([JSON.stringify(plan), describePlan(store)].join('\n'))
  }
  for (const line of lastEvents) if (/^ *[\d.]+ (host|runner|plan|page) (?!.* frame )/.test(line)) console.log(line)
  const stats = suite.printedCounts.map((name) => `${counts[name] ?? 0} ${name}`).join(', ')
  const line = `seed ${seed} ${hash} ${stats}, ${(virtualMs / 1000).toFixed(1)} virtual s`
  if (violation === null) console.log(`ok     ${line}`)
  else console.log(`FAILED ${line}\n${violation}\nreplay: npm run sim -- ${suite.name} --seed ${seed} --verbose`)
}

function numberOf(name: 'seed' | 'seeds' | 'from' | 'jobs'): number | undefined {
  const text = values[name]
  if (text === undefined) return undefined
  if (/^[1-9]\d{0,14}$/.test(text)) return Number(text)
  console.error(`--${name} takes a whole number from 1, not '${text}'; see --help`)
  process.exit(2)
}
