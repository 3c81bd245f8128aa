import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { describePlan } from '../../src/testing/simulator/plans/fault-plan.js'
import { runAllScenarios, runCi } from './runner/ci.js'
import { type SimJob, type SimOutcome, seedsFrom } from './runner/jobs.js'
import { formatPlanFile, parsePlanFile } from './runner/plan-file.js'
import { runJobs } from './runner/pool.js'
import {
  coverageOf,
  formatCoverage,
  formatLimitHits,
  formatOutcome,
  formatSummary,
  totalLimitHits,
} from './runner/report.js'
import { runJob } from './runner/run-job.js'
import { planForSeed } from './store/simulation.js'

const usage = `usage: npm run sim -- [--seed N | --plan FILE | --seeds COUNT --from SEED --minutes M | --ci]
  Simulates a cluster with random faults on virtual time, and checks all guarantees. The same seed gives the same run.
  --seed N       run one seed (default 1)
  --plan FILE    run the plan in a file
  --seeds COUNT  run this many seeds, on all cores
  --from SEED    the first of them (default 1)
  --moves        only seeds with random placement operations, drains, and nodes that join and leave
  --minutes M    start no more seeds after this time
  --ci           run a fixed list of seeds, and fail unless they cover every fault and limit and are deterministic
  --scenarios    run a directed scenario for each fault in each phase
  --jobs N       number of processes (default: one per core)
  --coverage     print how often each fault took effect in each phase, and how often each limit was reached
  --save FILE    write the plan of the seed to a file
  --out DIR      directory for shrunk plans of failed runs (default dist/sim)
  --verbose      print the plan of the run`

const { values } = parseArgs({
  options: {
    seed: { type: 'string' },
    plan: { type: 'string' },
    seeds: { type: 'string' },
    from: { type: 'string', default: '1' },
    moves: { type: 'boolean', default: false },
    minutes: { type: 'string' },
    ci: { type: 'boolean', default: false },
    scenarios: { type: 'boolean', default: false },
    jobs: { type: 'string' },
    coverage: { type: 'boolean', default: false },
    save: { type: 'string' },
    out: { type: 'string', default: 'dist/sim' },
    verbose: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

const startMs = performance.now()
const processes = values.jobs === undefined ? availableParallelism() : parseInteger('jobs', values.jobs)
process.exitCode = await main()

async function main(): Promise<number> {
  if (values.help) return print(usage)
  if (values.ci) return runCi({ processes, shrinkTo: values.out })
  if (values.scenarios) return runAllScenarios({ processes, shrinkTo: values.out })
  if (values.seeds !== undefined || values.minutes !== undefined) return runMany()
  const job: SimJob =
    values.plan === undefined ? { seed: parseInteger('seed', values.seed ?? values.from) } : readPlan(values.plan)
  const plan = job.plan ?? planForSeed(job)
  if (values.save !== undefined) save(values.save, formatPlanFile({ seed: job.seed, plan }))
  if (values.verbose) print(describePlan(plan))
  return runOne({ ...job, shrinkTo: values.out })
}

async function runOne(job: SimJob): Promise<number> {
  const outcome = await runJob(job)
  printOutcome(outcome)
  return finish([outcome])
}

async function runMany(): Promise<number> {
  const seeds = seedsFrom(parseInteger('from', values.from), values.moves ? (seed) => planForSeed({ seed }) : null)
  const count = values.seeds === undefined ? Number.POSITIVE_INFINITY : parseInteger('seeds', values.seeds)
  const budgetMs =
    values.minutes === undefined ? Number.POSITIVE_INFINITY : parseInteger('minutes', values.minutes) * 60_000
  const outcomes: SimOutcome[] = []
  function* jobs(): Generator<SimJob> {
    for (let at = 0; at < count && performance.now() - startMs < budgetMs; at++) {
      yield { seed: seeds.next().value, shrinkTo: values.out }
    }
  }
  await runJobs({
    processes,
    jobs: jobs(),
    onOutcome: (outcome) => {
      outcomes.push(outcome)
      printOutcome(outcome)
    },
  })
  return finish(outcomes)
}

function finish(outcomes: readonly SimOutcome[]): number {
  print(formatSummary(outcomes, performance.now() - startMs))
  if (values.coverage) print(`${formatCoverage(coverageOf(outcomes))}\n${formatLimitHits(totalLimitHits(outcomes))}`)
  return outcomes.some(({ violation }) => violation !== null) ? 1 : 0
}

function printOutcome(outcome: SimOutcome): void {
  print(formatOutcome(outcome))
  if (outcome.violation !== null) print(outcome.report)
}

function print(text: string): 0 {
  console.log(text)
  return 0
}

function readPlan(path: string): ReturnType<typeof parsePlanFile> {
  try {
    return parsePlanFile(readFileSync(path, 'utf8'))
  } catch (error) {
    console.error(`${path}: ${(error as Error).message}`)
    process.exit(2)
  }
}

function save(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true })
  writeFileSync(path, text)
}

function parseInteger(name: string, text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number >= 0) return number
  console.error(`--${name} is '${text}'; expected a non-negative integer\n${usage}`)
  process.exit(2)
}
