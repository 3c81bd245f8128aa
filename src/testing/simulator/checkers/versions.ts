import type { Violations } from './violations.js'

/** The highest version of a key that any client had seen, at increasing positions on the real-time axis. */
interface Seen {
  readonly ends: number[]
  readonly versions: number[]
}

/**
 * Versions of a key never go back in real time: a call that begins after another one has ended sees no older version of
 * a key than that one read or wrote, whichever client makes it. The linearizability check at the end of a run would
 * find most of these errors too; this finds them at once.
 */
export class VersionChecker {
  readonly #violations: Violations
  readonly #keys = new Map<string, Seen>()

  constructor(violations: Violations) {
    this.#violations = violations
  }

  /** A call has ended that read or wrote the key at this version. Must be called in the order in which calls end. */
  saw(call: {
    readonly client: string | number
    readonly key: string
    readonly invoke: number
    readonly complete: number
    readonly version: number
  }): void {
    const { client, key, invoke, complete, version } = call
    let seen = this.#keys.get(key)
    if (seen === undefined) {
      seen = { ends: [], versions: [] }
      this.#keys.set(key, seen)
    }
    const { ends, versions } = seen
    const least = leastFor(seen, invoke)
    this.#violations.require(
      version >= least,
      () =>
        `client ${client} saw ${key} at version ${version} in a call that began at ${invoke}, after one that saw version ${least} had ended`,
    )
    if (version <= (versions.at(-1) ?? -1)) return
    ends.push(complete)
    versions.push(version)
  }
}

/** The highest version of any call that ended before `invoke`; -1: none. */
function leastFor({ ends, versions }: Seen, invoke: number): number {
  let low = 0
  let high = ends.length
  while (low < high) {
    const middle = (low + high) >> 1
    if (ends[middle]! < invoke) low = middle + 1
    else high = middle
  }
  return low === 0 ? -1 : versions[low - 1]!
}
