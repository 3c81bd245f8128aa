import { HoldfastError } from './errors.js'

/**
 * The newest range version that this program supports. The semantics of apply depend on the version stored in a range's
 * replicated state, never on the program, so that replicas under different builds write the same. A command in the
 * range's log raises it, once the programs of all replicas support the next one (decision 0015).
 *
 * To change the semantics of apply: increment this number, say below what it changes, and make the code check the
 * range's version.
 *
 * 1: the first.
 * 2: the meta range takes writes of its settings; no leader proposes one before. Other ranges skip this version.
 * 3: the same for its users and roles. A cluster that was made by 0.1.0 gets it only when an operator says so.
 */
export const RANGE_VERSION = 3

export const SETTINGS_VERSION = 2
export const POLICY_VERSION = 3

/**
 * Throws if a range's version is newer than the program supports: it would apply entries differently from the other
 * replicas.
 *
 * @throws HoldfastError PERMISSION_DENIED
 */
export function checkRangeVersion(rangeVersion: number, { known, range }: { known: number; range: number }): void {
  if (rangeVersion <= known) return
  const what = `range ${range} is at range version ${rangeVersion}, and this program supports up to ${known}`
  throw new HoldfastError('PERMISSION_DENIED', `${what}: start a newer version on this node. No data is lost`)
}
