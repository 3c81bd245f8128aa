import type { Violations } from './violations.js'

/** How the highest observed version of a key has grown: `versions[i]` was seen by a call that ended at `ends[i]`. */
interface VersionTimeline {
  readonly ends: number[]
  readonly versions: number[]
}

/**
 * Checks that the versions of a key never go back in real time. A call that starts after another one has ended must not
 * see an older version than that call read or wrote, whichever client makes it. The linearizability check at the end of
 * a run would also find most of these errors, but this check finds them immediately.
 */
export class VersionChecker {
  readonly #violations: Violations
  readonly #keys = new Map<string, VersionTimeline>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** Checks a call that read or wrote the key at this version. Calls must be passed in the order in which they end. */
  check(call: {
    readonly client: string | number
    readonly key: string
    readonly invoke: number
    readonly complete: number
    readonly version: number
  }): void {
    const { client, key, invoke, complete, version } = call
    const seen = this.#keys.getOrInsert(key, { ends: [], versions: [] })
    const { ends, versions } = seen
    const minVersion = minVersionFor(seen, invoke)
    this.#violations.require(
      version >= minVersion,
      () =>
        `client ${client} saw ${key} at version ${version} in a call that began at ${invoke}, after one that saw version ${minVersion} had ended`,
    )
    if (version <= (versions.at(-1) ?? -1)) return
    ends.push(complete)
    versions.push(version)
  }
}

/** Returns the highest version seen by any call that ended before `invoke`, or -1 if there is none. */
function minVersionFor({ ends, versions }: VersionTimeline, invoke: number): number {
  let low = 0
  let high = ends.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (ends[middle]! < invoke) low = middle + 1
    else high = middle
  }
  return low === 0 ? -1 : versions[low - 1]!
}
