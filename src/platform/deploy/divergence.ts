/** Decides what a deploy does about the runs that its release could not replay. */
import { HoldfastError } from '../../common/base/errors.js'
import type { Manifest } from './manifest.js'
import { readRequiredTasks } from './releases.js'
import type { DivergedRun, ReplayReport } from './rows.js'
import type { DeployContext, DeployOptions } from './types.js'

const RUNS_SHOWN = 3
const PREVENTION =
  "Unless a line above says otherwise, guard the change with ctx.patched, or raise the function's version, which keeps open runs on their release"
const REPAIR =
  'runs that diverge become stuck: a rollback or a fix of the code heals them, and a restart repeats their steps'

/**
 * Returns warnings about the runs that the release may leave stuck.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` if it would break runs that work now, and this was not allowed.
 */
export function expectReplayable(
  { app, release }: { app: string; release: number },
  report: ReplayReport | undefined,
  { allowDivergence }: DeployOptions,
): string[] {
  if (report === undefined) return []
  const problem = problemOf(report)
  if (problem !== null && !allowDivergence) {
    const override = `With --allow-divergence it is deployed anyway, and ${REPAIR}`
    const what = `release ${release} of ${app} was not activated`
    throw new HoldfastError('FAILED_PRECONDITION', `${what}: ${problem}\n${PREVENTION}. ${override}`)
  }
  const broken = report.diverged.filter(({ wasBroken }) => wasBroken)
  const unrepaired = `it cannot replay ${broken.length} of the runs that were already stuck or diverged:${listOf(broken)}`
  const problems = [...(problem === null ? [] : [problem]), ...(broken.length === 0 ? [] : [unrepaired])]
  return problems.map((each) => `release ${release}: ${each}\nThe ${REPAIR}`)
}

/** Returns a warning if a release that was activated without a replay has open runs to continue. */
export async function uncheckedRunsWarnings(context: DeployContext, { tasks }: Manifest): Promise<string[]> {
  const required = await readRequiredTasks(context)
  const names = tasks.flatMap(({ id }) => (required.includes(id) && /^(.+)\(\)@\d+$/.exec(id)?.[1]) || [])
  if (names.length === 0) return []
  const check = `the open runs of ${[...new Set(names)].join(', ')} are replayed in the background`
  const outcome = 'which heals those that this release can continue, and marks the others as diverged'
  return [`${check}, ${outcome}; see \`holdfast workflow count --app ${context.app}\``]
}

function problemOf({ open, checked, diverged, unlisted = 0, error }: ReplayReport): string | null {
  if (error !== undefined) return `the open runs could not be replayed: ${error}`
  const newlyBroken = diverged.filter(({ wasBroken }) => !wasBroken)
  const count = newlyBroken.length + unlisted
  if (count === 0) return null
  return `it breaks ${count} of the ${checked} runs that were replayed (${open} open):${listOf(newlyBroken, count)}`
}

function listOf(runs: readonly DivergedRun[], count = runs.length): string {
  const lines = runs.slice(0, RUNS_SHOWN).map(({ workflow, id, difference }) => `${workflow}/${id}: ${difference}`)
  if (count > lines.length) lines.push(`and ${count - lines.length} more`)
  return lines.map((line) => `\n  ${line}`).join('')
}
