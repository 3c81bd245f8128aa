import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { dirname } from 'node:path'
import { parseArgs } from 'node:util'
import { tuneForBatchRun } from '../../src/testing/simulator/batch-run.js'
import { describePlan } from '../../src/testing/simulator/plans/fault-plan.js'
import { formatPlanFile, parsePlanFile } from './runner/plan-file.js'
import { planForSeed } from '../../src/testing/simulator/simulation.js'
import { runAllScenarios, runCi } from './runner/ci.js'
import { type Job, type Outcome, seedsFrom } from './runner/jobs.js'
import { runJobs } from './runner/pool.js'
import { coverageOf, coverageText, limitsMetBy, limitsText, lineOf, summaryOf } from './runner/report.js'
import { runJob } from './runner/run-job.js'

const usage = `usage: npm run sim -- [--seed N | --plan FILE | --seeds COUNT --from SEED --minutes M | --ci]
  Simulates a cluster with random faults on virtual time, and checks all guarantees. The same seed gives the same run.
  --seed N       run one seed (default 1)
  --plan FILE    run the plan in a file
  --seeds COUNT  run this many seeds, on all cores
  --from SEED    the first of them (default 1)
  --moves        only seeds with random orders, drains, and nodes that join and leave
  --minutes M    start no more seeds after this time
  --ci           run what every build runs: a fixed list of seeds with minimum counts for each fault, some seeds twice,
                 and some new seeds, whose failures are only reported
  --scenarios    run a directed scenario for each fault in each phase
  --jobs N       number of processes (default: one per core)
  --coverage     print how often each fault took effect in each phase, and how often each limit was reached
  --save FILE    write the plan of the seed to a file
  --out DIR      directory for reduced plans of failed runs (default dist/sim)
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

const began = performance.now()
const processes = values.jobs === undefined ? availableParallelism() : numberOf('jobs', values.jobs)
process.exitCode = await main()

async function main(): Promise<number> {
  if (values.help) return say(usage)
  if (values.ci) return runCi({ processes, shrinkTo: values.out })
  if (values.scenarios) return runAllScenarios({ processes, shrinkTo: values.out })
  if (values.seeds !== undefined || values.minutes !== undefined) return runMany()
  const job: Job =
    values.plan === undefined ? { seed: numberOf('seed', values.seed ?? values.from) } : readPlan(values.plan)
  const plan = job.plan ?? planForSeed(job)
  if (values.save !== undefined) save(values.save, formatPlanFile({ seed: job.seed, plan }))
  if (values.verbose) say(describePlan(plan))
  return runOne({ ...job, shrinkTo: values.out })
}

async function runOne(job: Job): Promise<number> {
  // Optimisation pays off for many seeds, but not for one.
  tuneForBatchRun()
  const outcome = await runJob(job)
  show(outcome)
  return finish([outcome])
}

async function runMany(): Promise<number> {
  const seeds = seedsFrom(numberOf('from', values.from), values.moves ? (seed) => planForSeed({ seed }) : null)
  const count = values.seeds === undefined ? Number.POSITIVE_INFINITY : numberOf('seeds', values.seeds)
  const msMax = values.minutes === undefined ? Number.POSITIVE_INFINITY : numberOf('minutes', values.minutes) * 60_000
  const outcomes: Outcome[] = []
  function* jobs(): Generator<Job> {
    for (let at = 0; at < count && performance.now() - began < msMax; at++) {
      yield { seed: seeds.next().value, shrinkTo: values.out }
    }
  }
  await runJobs({
    processes,
    jobs: jobs(),
    ended: (outcome) => {
      outcomes.push(outcome)
      show(outcome)
    },
  })
  return finish(outcomes)
}

function finish(outcomes: readonly Outcome[]): number {
  say(summaryOf(outcomes, performance.now() - began))
  if (values.coverage) say(`${coverageText(coverageOf(outcomes))}\n${limitsText(limitsMetBy(outcomes))}`)
  return outcomes.some(({ violation }) => violation !== null) ? 1 : 0
}

function show(outcome: Outcome): void {
  say(lineOf(outcome))
  if (outcome.violation !== null) say(outcome.report)
}

function say(text: string): 0 {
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

function numberOf(name: string, text: string): number {
  const number = Number(text)
  if (Number.isSafeInteger(number) && number >= 0) return number
  console.error(`--${name} takes a whole number, not '${text}'\n${usage}`)
  process.exit(2)
}
