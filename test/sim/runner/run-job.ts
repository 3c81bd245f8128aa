import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type CoverageCell, scenarioPlan } from '../../../src/testing/simulator/plans/directed.js'
import { describePlan } from '../../../src/testing/simulator/plans/fault-plan.js'
import { formatPlanFile } from './plan-file.js'
import { kindOfViolation, shrinkPlan } from '../../../src/testing/simulator/plans/shrink.js'
import {
  describeFailure,
  type SimulationOptions,
  type SimulationResult,
  simulateSeed,
} from '../../../src/testing/simulator/simulation.js'
import type { Job, Outcome } from './jobs.js'

/** Seeds that a scenario tries, from its own on. */
export const SCENARIO_SEEDS = 30
const EVENTS_SHOWN = 60
/** Maximum time for reducing the plan of a failed run. */
const SHRINK_MS_MAX = 90_000

/** Runs a seed. If it fails, runs it again to show the last events, and tries to reduce its plan. */
export async function runJob(job: Job): Promise<Outcome> {
  return job.cell === undefined ? runSeed(job) : runScenario(job, job.cell)
}

/** Tries several seeds, as a shift of a few milliseconds can make a fault miss its phase. */
async function runScenario(job: Job, cell: CoverageCell): Promise<Outcome> {
  for (let seed = job.seed; ; seed++) {
    const { cell: _, ...rest } = job
    const outcome = await runSeed({ ...rest, seed, plan: scenarioPlan(cell, seed) })
    const met = (outcome.coverage[cell.name]?.[cell.phase] ?? 0) > 0
    if (met || outcome.violation !== null) return outcome
    if (seed + 1 < job.seed + SCENARIO_SEEDS) continue
    const missed = `${cell.name} did not take effect during ${cell.phase} with any of ${SCENARIO_SEEDS} seeds`
    return { ...outcome, missed }
  }
}

async function runSeed(job: Job): Promise<Outcome> {
  const began = performance.now()
  const result = await simulateSeed(optionsOf(job))
  const violation = result.violations[0] ?? (job.twice === true ? await differenceTo(result, job) : null)
  const tookMs = performance.now() - began
  const { seed, hash, acknowledged, unknown, faults, restarts, leaderChanges, ranges, entries } = result
  const counts = { acknowledged, unknown, faults, restarts, leaderChanges, ranges, entries }
  const { virtualMs, faultsByKind, coverage, limitsHit, logCounts, clientCounts } = result
  const report = violation === null ? '' : await reportOf(job, result)
  return {
    seed,
    hash,
    violation,
    missed: null,
    report,
    ...counts,
    virtualMs,
    tookMs,
    faultsByKind,
    coverage,
    limitsHit,
    happened: logCounts,
    met: clientCounts,
  }
}

function optionsOf({ seed, faultDurationMs, plan }: Job): SimulationOptions {
  return { seed, ...(faultDurationMs === undefined ? {} : { faultDurationMs }), ...(plan === undefined ? {} : { plan }) }
}

/** Runs the seed again and compares: only the seed may determine what happens. */
async function differenceTo(first: SimulationResult, job: Job): Promise<string | null> {
  const second = await simulateSeed(optionsOf(job))
  if (JSON.stringify(second) === JSON.stringify(first)) return null
  return `two runs of one seed differ: ${first.hash} after ${first.events} events, ${second.hash} after ${second.events}`
}

async function reportOf(job: Job, first: SimulationResult): Promise<string> {
  if (first.violations.length === 0) return `seed ${job.seed} is not one run but two`
  const result = await simulateSeed({ ...optionsOf(job), keepEvents: EVENTS_SHOWN })
  const text = describeFailure(result, job.plan === undefined ? undefined : 'npm run sim -- --plan FILE')
  return job.shrinkTo === undefined ? text : `${text}\n${await shrink(job, result, job.shrinkTo)}`
}

/** Saves a reduced plan that fails in the same way. */
async function shrink(job: Job, failed: SimulationResult, folder: string): Promise<string> {
  const reason = failed.violations[0]!
  const kind = kindOfViolation(reason)
  const began = performance.now()
  const { plan, tries } = await shrinkPlan({
    plan: failed.plan,
    failedAtMs: failed.virtualMs,
    isOutOfTime: () => performance.now() - began > SHRINK_MS_MAX,
    fails: async (smaller) => {
      // Refused if the remaining limits contradict each other.
      const result = await simulateSeed({ ...optionsOf(job), plan: smaller }).catch(() => null)
      const violation = result?.violations[0]
      return violation !== undefined && kindOfViolation(violation) === kind
    },
  })
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `seed-${job.seed}.json`)
  writeFileSync(file, formatPlanFile({ seed: job.seed, plan, reason: reason.split('\n', 1)[0]! }))
  return [
    `smaller (${tries} tries), fails the same way:`,
    describePlan(plan),
    `replay: npm run sim -- --plan ${file}`,
  ].join('\n')
}
