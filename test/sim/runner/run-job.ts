import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type CoverageCell, scenarioPlan } from '../../../src/testing/simulator/plans/directed.js'
import { describePlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { kindOfViolation, shrinkPlan } from '../store/shrink.js'
import { describeFailure, type SimulationOptions, type SimulationResult, simulateSeed } from '../store/simulation.js'
import type { SimJob, SimOutcome } from './jobs.js'
import { formatPlanFile } from './plan-file.js'

/** The number of consecutive seeds that a directed scenario tries. */
export const SCENARIO_SEEDS = 30
const EVENTS_SHOWN = 60
/** The time budget for shrinking the plan of a failed run. */
const SHRINK_MS_MAX = 90_000

/** Runs a job. If it fails, reruns it to capture the last events, and tries to shrink its plan. */
export async function runJob(job: SimJob): Promise<SimOutcome> {
  return job.cell === undefined ? runSeed(job) : runScenario(job, job.cell)
}

/** Tries several seeds, as a shift of a few milliseconds can make a fault miss its phase. */
async function runScenario(job: SimJob, cell: CoverageCell): Promise<SimOutcome> {
  for (let seed = job.seed; ; seed++) {
    const { cell: _, ...rest } = job
    const outcome = await runSeed({ ...rest, seed, plan: scenarioPlan(cell, seed) })
    const isHit = (outcome.coverage[cell.name]?.[cell.phase] ?? 0) > 0
    if (isHit || outcome.violation !== null) return outcome
    if (seed + 1 < job.seed + SCENARIO_SEEDS) continue
    const missed = `${cell.name} did not take effect during ${cell.phase} with any of ${SCENARIO_SEEDS} seeds`
    return { ...outcome, missed }
  }
}

async function runSeed(job: SimJob): Promise<SimOutcome> {
  const startMs = performance.now()
  const result = await simulateSeed(optionsOf(job))
  const violation = result.violations[0] ?? (job.twice === true ? await checkDeterminism(result, job) : null)
  const durationMs = performance.now() - startMs
  const { seed, hash, acknowledged, unknown, faults, restarts, leaderChanges, ranges, entries } = result
  const counts = { acknowledged, unknown, faults, restarts, leaderChanges, ranges, entries }
  const { virtualMs, faultsByKind, coverage, limitsHit, logCounts, clientCounts } = result
  const report = violation === null ? '' : await buildFailureReport(job, result)
  return {
    seed,
    hash,
    violation,
    missed: null,
    report,
    ...counts,
    virtualMs,
    durationMs,
    faultsByKind,
    coverage,
    limitsHit,
    logCounts,
    clientCounts,
  }
}

function optionsOf({ seed, faultDurationMs, plan }: SimJob): SimulationOptions {
  return {
    seed,
    ...(faultDurationMs === undefined ? {} : { faultDurationMs }),
    ...(plan === undefined ? {} : { plan }),
  }
}

/** Runs the seed a second time. Describes the difference, or returns null if the results are identical. */
async function checkDeterminism(first: SimulationResult, job: SimJob): Promise<string | null> {
  const second = await simulateSeed(optionsOf(job))
  if (JSON.stringify(second) === JSON.stringify(first)) return null
  return `two runs of one seed differ: ${first.hash} after ${first.events} events, ${second.hash} after ${second.events}`
}

async function buildFailureReport(job: SimJob, first: SimulationResult): Promise<string> {
  if (first.violations.length === 0) return `seed ${job.seed} is not deterministic`
  const result = await simulateSeed({ ...optionsOf(job), keepEvents: EVENTS_SHOWN })
  const text = describeFailure(result, job.plan === undefined ? undefined : 'npm run sim -- --plan FILE')
  return job.shrinkTo === undefined ? text : `${text}\n${await shrink(job, result, job.shrinkTo)}`
}

/** Saves a smaller plan that causes the same kind of violation, and returns a description of it. */
async function shrink(job: SimJob, failed: SimulationResult, folder: string): Promise<string> {
  const reason = failed.violations[0]!
  const kind = kindOfViolation(reason)
  const startMs = performance.now()
  const { plan, tries } = await shrinkPlan({
    plan: failed.plan,
    failedAtMs: failed.virtualMs,
    isOutOfTime: () => performance.now() - startMs > SHRINK_MS_MAX,
    fails: async (smaller) => {
      // `simulateSeed` rejects if shrinking has left inconsistent limits.
      const result = await simulateSeed({ ...optionsOf(job), plan: smaller }).catch(() => null)
      const violation = result?.violations[0]
      return violation !== undefined && kindOfViolation(violation) === kind
    },
  })
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `seed-${job.seed}.json`)
  writeFileSync(file, formatPlanFile({ seed: job.seed, plan, reason: reason.split('\n', 1)[0]! }))
  return [
    `shrunk plan with the same failure (${tries} attempts):`,
    describePlan(plan),
    `replay: npm run sim -- --plan ${file}`,
  ].join('\n')
}
