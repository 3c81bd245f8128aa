import type { Coverage } from '../../../src/testing/simulator/coverage.js'
import type { CoverageCell } from '../../../src/testing/simulator/plans/directed.js'
import { runKindOf } from '../store/run-kinds.js'
import { ACTIVE_RUNS_MIN, CI_SEEDS, DETERMINISM_SEEDS } from './ci-seeds.js'
import { REQUIRED_CELLS } from './coverage-exceptions.js'
import type { SimJob, SimOutcome } from './jobs.js'
import { limitExceptions } from './limit-exceptions.js'
import { runJobs } from './pool.js'
import {
  coverageOf,
  describeLowActivity,
  formatCoverage,
  formatLimitHits,
  formatOutcome,
  formatSummary,
  totalClientCounts,
  totalLimitHits,
} from './report.js'
import { REQUIRED_CLIENT_EVENTS } from './required-client-events.js'
import { SCENARIO_SEEDS } from './run-job.js'

/**
 * How often each combination of fault and phase, and each required client event, must occur. Directed scenarios make up
 * for combinations that the seeds hit too rarely.
 */
const HITS_MIN = 20
/**
 * Combinations with fewer hits are reported as a warning. Every code change shifts the counts a little. If one is
 * always low, increase its weight in `src/testing/simulator/plans/directed.ts`. If the fault also rarely takes effect
 * in its own scenario (`npm run sim -- --scenarios`), investigate what prevents the phase or the fault.
 */
const HITS_GOAL = 30
/** Interval of progress reports, in runs. */
const PROGRESS_EVERY = 50

interface CiOptions {
  readonly processes: number
  /** The directory for the shrunk plans of failed runs. */
  readonly shrinkTo: string
}

/**
 * Implements `npm run sim -- --ci`, and returns the exit code.
 *
 * Runs a fixed list of seeds and checks their coverage: enough runs must have real activity, every limit must be
 * reached, and every fault must hit every phase often enough, if necessary in directed scenarios. Then runs some seeds
 * twice to check determinism.
 */
export async function runCi({ processes, shrinkTo }: CiOptions): Promise<number> {
  const run = (jobs: readonly SimJob[]) => runAll(jobs, processes)
  const { outcomes, wallMs } = await run(CI_SEEDS.map((seed) => ({ seed, shrinkTo })))
  console.log(formatSummary(outcomes, wallMs))
  const coverage = coverageOf(outcomes)
  console.log(formatCoverage(coverage))
  const limitsHit = totalLimitHits(outcomes)
  console.log(formatLimitHits(limitsHit))
  const low = REQUIRED_CELLS.filter((cell) => countOf(coverage, cell) < HITS_GOAL)
  for (const cell of low)
    console.log(`${describeCell(cell)} ${countOf(coverage, cell)} times; the goal is ${HITS_GOAL}`)
  const rare = low.filter((cell) => countOf(coverage, cell) < HITS_MIN)
  const scenarioJobs = rare.flatMap((cell) => {
    const missing = HITS_MIN - countOf(coverage, cell)
    return Array.from({ length: missing }, (_, at) => ({ seed: 1 + at * SCENARIO_SEEDS, cell, shrinkTo }))
  })
  const scenarioOutcomes = await runScenarios(run, scenarioJobs)
  const inScenarios = coverageOf(scenarioOutcomes)
  const hits = (cell: CoverageCell): number => countOf(coverage, cell) + countOf(inScenarios, cell)
  const minuteRuns = outcomes.filter(({ seed }) => runKindOf(seed) === 'minute')
  const inactive = minuteRuns.flatMap(describeIfInactive)
  for (const message of inactive) console.log(message)
  const activeRuns = minuteRuns.length - inactive.length
  const unreached = [...limitsHit].filter(([name, count]) => count === 0 && limitExceptions[name] === undefined)
  const coverageGaps = [
    ...describeRareClientEvents(outcomes),
    ...unreached.map(
      ([name]) => `the limit ${name} was never reached; cover it, or list it in test/sim/runner/limit-exceptions.ts`,
    ),
    ...(activeRuns < ACTIVE_RUNS_MIN
      ? [`only ${activeRuns} seeds had enough activity; expected ${ACTIVE_RUNS_MIN}`]
      : []),
    ...rare
      .filter((cell) => hits(cell) < HITS_MIN)
      .map((cell) => `${describeCell(cell)} ${hits(cell)} times, including scenarios; expected ${HITS_MIN}`),
  ]
  for (const message of coverageGaps) console.log(`FAILED ${message}`)
  const repeated = await run(DETERMINISM_SEEDS.map((seed) => ({ seed, twice: true, faultDurationMs: 12_000 })))
  console.log(
    `run twice: ${repeated.outcomes.length} seeds, ${countFailures(repeated.outcomes)} differed; ${seconds(repeated.wallMs)}`,
  )
  const failed = countFailures([...outcomes, ...repeated.outcomes, ...scenarioOutcomes])
  return failed > 0 || coverageGaps.length > 0 ? 1 : 0
}

function describeIfInactive(outcome: SimOutcome): string[] {
  const message = describeLowActivity(outcome)
  return message === null ? [] : [`seed ${outcome.seed} had too little activity: ${message}`]
}

function describeRareClientEvents(outcomes: readonly SimOutcome[]): string[] {
  const counts = totalClientCounts(outcomes)
  const rare = REQUIRED_CLIENT_EVENTS.filter((event) => (counts.get(event) ?? 0) < HITS_MIN)
  return rare.map(
    (event) => `the client event '${event}' occurred ${counts.get(event) ?? 0} times; expected ${HITS_MIN}`,
  )
}

/** Runs a directed scenario for each fault in each phase. Returns an exit code. */
export async function runAllScenarios({ processes, shrinkTo }: CiOptions): Promise<number> {
  const jobs = REQUIRED_CELLS.map((cell) => ({ seed: 1, cell, shrinkTo }))
  const outcomes = await runScenarios((all) => runAll(all, processes), jobs)
  return outcomes.some(({ violation, missed }) => violation !== null || missed !== null) ? 1 : 0
}

async function runScenarios(run: (jobs: readonly SimJob[]) => ReturnType<typeof runAll>, jobs: readonly SimJob[]) {
  const { outcomes, wallMs } = await run(jobs)
  console.log(`scenarios: ${outcomes.length}, ${countFailures(outcomes)} failed; ${seconds(wallMs)}`)
  for (const { missed } of outcomes) if (missed !== null) console.log(missed)
  return outcomes
}

function countOf(coverage: Coverage, { name, phase }: CoverageCell): number {
  return coverage.count(name, phase)
}

function describeCell({ name, phase }: CoverageCell): string {
  return `${name} took effect during ${phase}`
}

function seconds(ms: number): string {
  return `${(ms / 1000).toFixed(0)} s`
}

async function runAll(jobs: readonly SimJob[], processes: number): Promise<{ outcomes: SimOutcome[]; wallMs: number }> {
  const startMs = performance.now()
  const outcomes: SimOutcome[] = []
  await runJobs({
    processes,
    jobs: jobs.values(),
    onOutcome: (outcome) => {
      outcomes.push(outcome)
      if (outcomes.length % PROGRESS_EVERY === 0)
        console.log(`${outcomes.length} of ${jobs.length} done; ${seconds(performance.now() - startMs)}`)
      if (outcome.violation !== null) console.log(`${formatOutcome(outcome)}\n${outcome.report}`)
    },
  })
  return { outcomes, wallMs: performance.now() - startMs }
}

function countFailures(outcomes: readonly SimOutcome[]): number {
  return outcomes.filter(({ violation }) => violation !== null).length
}
