import type { Version } from '../../../../common/base/ids.js'
import type { HistoryDigest } from '../../../../common/protocol/changes.js'

const DIGESTS_MAX = 256

/** The digests that a replica last sent to watchers. Their next requests can then be checked without a disk read. */
export class RecentDigests {
  readonly #digests = new Map<Version, number>()

  add({ version, digest }: HistoryDigest): void {
    this.#digests.set(version, digest)
    if (this.#digests.size > DIGESTS_MAX) this.#digests.delete(this.#digests.keys().next().value!)
  }

  at(version: Version): number | undefined {
    return this.#digests.get(version)
  }
}
