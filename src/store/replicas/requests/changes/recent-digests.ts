import { BoundedMap } from '../../../../common/base/bounded.js'
import type { Version } from '../../../../common/base/ids.js'
import type { HistoryDigest } from '../../../../common/protocol/changes.js'

const DIGESTS_MAX = 256

/** The digests that a replica last sent to watchers. Their next requests can then be checked without a disk read. */
export class RecentDigests {
  readonly #digests = new BoundedMap<Version, number>(DIGESTS_MAX)

  add({ version, digest }: HistoryDigest): void {
    this.#digests.set(version, digest)
  }

  at(version: Version): number | undefined {
    return this.#digests.get(version)
  }
}
