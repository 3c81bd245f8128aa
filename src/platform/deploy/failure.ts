/**
 * What follows from a failed rollout. Runners may not write specs, so a scaler records an automatic rollback in the plan.
 * Every reader applies it to the spec, and the next change of the spec stores the result (decision 0086). Pure.
 */
import type { AppSpec, Plan, RolloutFailure } from './rows.js'

/** Returns the spec that is in effect, given the stored one. */
export function applyRollback(spec: AppSpec, { failure }: Plan): AppSpec {
  if (failure?.generation !== spec.generation || failure.rolledBackTo === null) return spec
  const { release, rolledBackTo } = failure
  // Any runner can write a failure, which must not activate a release that no deploy has let through.
  if (release !== spec.release || !spec.history.includes(rolledBackTo)) return spec
  if (spec.rolledBack.includes(rolledBackTo)) return spec
  const others = spec.history.filter((each) => each !== release && each !== rolledBackTo)
  const history = [rolledBackTo, ...others, release]
  const rolledBack = [...new Set([...rolledBackAfter(spec, rolledBackTo), release])]
  return { ...spec, generation: spec.generation + 1, release: rolledBackTo, history, rolledBack }
}

/** A rollback to `release` rolls back all later releases, because each may have the same fault. */
export function rolledBackAfter({ history, rolledBack }: AppSpec, release: number): number[] {
  return history.filter((each) => each > release || (each < release && rolledBack.includes(each)))
}

/** Says what has failed, what was done about it, and what is left to do. */
export function describeFailure(app: string, { release, error, rolledBackTo, obstacle }: RolloutFailure): string {
  const cause = `Its last host ended with: ${error}`
  const advice = `See \`holdfast logs ${app}\`, and deploy a fix`
  if (rolledBackTo !== null)
    return `release ${release} of ${app} crashed, and was rolled back to release ${rolledBackTo}. ${advice}. ${cause}`
  const why = obstacle === null ? '' : `, and was not rolled back because ${obstacle}`
  return `release ${release} of ${app} is crashing${why}. It stays active, and runners keep retrying it. ${advice}. ${cause}`
}
