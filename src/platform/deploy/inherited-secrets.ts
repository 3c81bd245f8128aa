/**
 * Repairs need a host, and a host runs the top-level code of its release. So until a copy of an app is resumed, its
 * processes do not get the secrets that it has inherited from the original.
 */
import type { HomeRow } from '../../common/base/app-keys.js'
import type { Env } from './rows.js'

/** Many clients throw at import if their key is missing, so a withheld secret still has a value. */
const PLACEHOLDER = { value: 'withheld-while-paused' }

interface Location {
  readonly home: HomeRow | undefined
  /** The cluster that holds the rows. */
  readonly cluster: string
}

/** Returns the names of the secrets that a copy has not been allowed to use yet. */
export function inheritedSecrets(env: Env, { home, cluster }: Location): string[] {
  if (home?.cluster === cluster) return []
  return Object.entries(env).flatMap(([name, stored]) => ('secret' in stored && stored.cluster !== cluster ? name : []))
}

export function withoutInheritedSecrets(env: Env, location: Location): Env {
  return { ...env, ...Object.fromEntries(inheritedSecrets(env, location).map((name) => [name, PLACEHOLDER])) }
}
