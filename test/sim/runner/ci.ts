import type { Coverage } from '../../../src/testing/simulator/coverage.js'
import type { CoverageCell } from '../../../src/testing/simulator/plans/directed.js'
import { runKindOf } from '../../../src/testing/simulator/plans/run-kinds.js'
import { cellsToMeet } from '../coverage-exceptions.js'
import { limitExceptions } from '../limit-exceptions.js'
import { COUNTED, fixed, twice } from '../seeds.js'
import { clientsMeet } from '../workload-demands.js'
import type { Job, Outcome } from './jobs.js'
import { runJobs } from './pool.js'
import { coverageOf, coverageText, lackOf, limitsMetBy, limitsText, lineOf, metBy, summaryOf } from './report.js'
import { SCENARIO_SEEDS } from './run-job.js'

/**
 * Minimum number of occurrences of each combination of fault and phase. Directed scenarios add what the fixed list
 * lacks.
 */
const HITS_MIN = 20
/**
 * Combinations below this number are reported. Any change of the code changes the counts a little. If one is always
 * low, increase its weight (`weightOf` in `src/testing/simulator/plans/directed.ts`). If the fault also rarely takes effect in
 * its scenario (`npm run sim -- --scenarios`), something prevents the phase or the fault, and the reason must be found.
 */
const HITS_GOAL = 30
const FRESH = 4
/** Interval of progress reports, in runs. */
const TELL_EVERY = 50
/** Higher than all seeds that are used by number. */
const FRESH_FROM = 1_000_000
const FRESH_SEEDS = 1_000_000_000

interface CiOptions {
  readonly processes: number
  /** Directory for reduced plans of failed runs. */
  readonly shrinkTo: string
}

/**
 * The runs of every build: a fixed list of seeds, of which enough must count, and which together must have every fault
 * in every phase often and reach every limit; directed scenarios for each combination that was too rare by chance;
 * some short seeds twice. Finally some new seeds, whose failures are reported but do not fail the build, as they are
 * not caused by the change being tested. Returns an exit code.
 */
export async function runCi({ processes, shrinkTo }: CiOptions): Promise<number> {
  const run = (jobs: readonly Job[]) => runAll(jobs, processes)
  const { outcomes, wallMs } = await run(fixed.map((seed) => ({ seed, shrinkTo })))
  console.log(summaryOf(outcomes, wallMs))
  const coverage = coverageOf(outcomes)
  console.log(coverageText(coverage))
  const limitsHit = limitsMetBy(outcomes)
  console.log(limitsText(limitsHit))
  const low = cellsToMeet.filter((cell) => countOf(coverage, cell) < HITS_GOAL)
  for (const cell of low) console.log(`${describeCell(cell)} ${countOf(coverage, cell)} times, not ${HITS_GOAL}`)
  const rare = low.filter((cell) => countOf(coverage, cell) < HITS_MIN)
  const added = rare.flatMap((cell) => {
    const missing = HITS_MIN - countOf(coverage, cell)
    return Array.from({ length: missing }, (_, at) => ({ seed: 1 + at * SCENARIO_SEEDS, cell, shrinkTo }))
  })
  const met = await runScenarios(run, added)
  const inScenarios = coverageOf(met)
  const hits = (cell: CoverageCell): number => countOf(coverage, cell) + countOf(inScenarios, cell)
  const minutes = outcomes.filter(({ seed }) => runKindOf(seed) === 'minute')
  const uncounted = minutes.flatMap(countLack)
  for (const lack of uncounted) console.log(lack)
  const counted = minutes.length - uncounted.length
  const unmet = [...limitsHit].filter(([name, count]) => count === 0 && limitExceptions[name] === undefined)
  const lacks = [
    ...metTooSeldom(outcomes),
    ...unmet.map(([name]) => `the limit ${name} was never met, and test/sim/limit-exceptions.ts has no reason`),
    ...(counted < COUNTED ? [`only ${counted} seeds count, not ${COUNTED}`] : []),
    ...rare
      .filter((cell) => hits(cell) < HITS_MIN)
      .map((cell) => `${describeCell(cell)} ${hits(cell)} times, also with scenarios, not ${HITS_MIN}`),
  ]
  for (const lack of lacks) console.log(`FAILED ${lack}`)
  const same = await run(twice.map((seed) => ({ seed, twice: true, faultDurationMs: 12_000 })))
  console.log(`run twice: ${same.outcomes.length} seeds, ${failures(same.outcomes)} differed; ${seconds(same.wallMs)}`)
  await runFresh(run, shrinkTo)
  const failed = failures([...outcomes, ...same.outcomes, ...met])
  return failed > 0 || lacks.length > 0 ? 1 : 0
}

function countLack(outcome: Outcome): string[] {
  const lack = lackOf(outcome)
  return lack === null ? [] : [`seed ${outcome.seed} proves too little: ${lack}`]
}

function metTooSeldom(outcomes: readonly Outcome[]): string[] {
  const met = metBy(outcomes)
  const seldom = clientsMeet.filter((what) => (met.get(what) ?? 0) < HITS_MIN)
  return seldom.map((what) => `the clients met '${what}' ${met.get(what) ?? 0} times, not ${HITS_MIN}`)
}

/** Runs a directed scenario for each fault in each phase. Returns an exit code. */
export async function runAllScenarios({ processes, shrinkTo }: CiOptions): Promise<number> {
  const jobs = cellsToMeet.map((cell) => ({ seed: 1, cell, shrinkTo }))
  const met = await runScenarios((all) => runAll(all, processes), jobs)
  return met.some(({ violation, missed }) => violation !== null || missed !== null) ? 1 : 0
}

async function runScenarios(run: (jobs: readonly Job[]) => ReturnType<typeof runAll>, jobs: readonly Job[]) {
  const { outcomes, wallMs } = await run(jobs)
  console.log(`scenarios: ${outcomes.length}, ${failures(outcomes)} failed; ${seconds(wallMs)}`)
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

async function runFresh(run: (jobs: readonly Job[]) => ReturnType<typeof runAll>, shrinkTo: string): Promise<void> {
  const from = FRESH_FROM + (Math.floor(Date.now() / 1000) % FRESH_SEEDS)
  console.log(`fresh seeds ${from} to ${from + FRESH - 1}:`)
  const jobs = Array.from({ length: FRESH }, (_, at) => ({ seed: from + at, shrinkTo }))
  try {
    const { outcomes, wallMs } = await run(jobs)
    console.log(summaryOf(outcomes, wallMs))
  } catch (error) {
    // The seed has crashed its process, or never ended.
    console.log((error as Error).message)
  }
}

async function runAll(jobs: readonly Job[], processes: number): Promise<{ outcomes: Outcome[]; wallMs: number }> {
  const began = performance.now()
  const outcomes: Outcome[] = []
  await runJobs({
    processes,
    jobs: jobs.values(),
    ended: (outcome) => {
      outcomes.push(outcome)
      if (outcomes.length % TELL_EVERY === 0)
        console.log(`${outcomes.length} of ${jobs.length} done; ${seconds(performance.now() - began)}`)
      if (outcome.violation !== null) console.log(`${lineOf(outcome)}\n${outcome.report}`)
    },
  })
  return { outcomes, wallMs: performance.now() - began }
}

function failures(outcomes: readonly Outcome[]): number {
  return outcomes.filter(({ violation }) => violation !== null).length
}
