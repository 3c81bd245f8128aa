import type { Span } from '../../../../common/base/descriptor.js'
import type { Version } from '../../../../common/base/ids.js'
import { maxVersion, minVersion } from '../../../../common/base/version.js'
import type { KeyVersion } from '../../../kv/types.js'
import type { Replica } from '../../replica/replica.js'
import type { SectionSummary } from './indexed-section.js'
import type { SectionCache } from './section-cache.js'

/** A list with this many changes is worth a reply, so it takes in no further section. */
const CHANGES_MIN = 256
/** With sections of 128 KiB, this covers 512 MiB of a change log. */
const SUMMARIES_MAX = 4_096

/** Every change of a span above a requested version and up to `upTo`, in version order. */
interface ChangeList {
  readonly changes: readonly KeyVersion[]
  readonly upTo: Version
}

/**
 * Lists the changes in a range's change log in version order, which is not the order of the log: a transaction's
 * changes have the version of its commit, but are logged later, when its locks are resolved.
 *
 * A list takes in sections of the log until it has enough changes, or has passed as much as `SectionCache` allows. It
 * normally ends at the oldest lock that is still open after the last of them. If a lock outlasts them all, the reader
 * goes on until that lock is resolved. Every page behind an old lock would read the same sections again, so their
 * summaries are cached, and those without a wanted change are skipped.
 */
export class ReadAhead {
  readonly #sections: SectionCache
  /** In ascending order. */
  #summaries: SectionSummary[] = []

  constructor(sections: SectionCache) {
    this.#sections = sections
  }

  /** `after` must be below the resolved version of the span. */
  list(
    { replica, span, after }: { replica: Replica; span: Span; after: Version },
    done: (list: ChangeList | 'corrupt' | 'outdated') => void,
  ): void {
    const { clock } = replica
    const changes: KeyVersion[] = []
    let upTo = replica.machine.resolvedVersion(span)
    /** Null once `upTo` is final. */
    let bytesLeft: number | null = this.#sections.pageBytesMax
    /** The list is complete up to this version. */
    let resolved = after
    const isLast = (summary: SectionSummary): boolean => summary.resolved >= upTo || summary.upTo >= clock
    const finish = (end: Version): void =>
      done({
        changes: changes.filter(({ version }) => version <= end).sort((a, b) => a.version - b.version),
        upTo: end,
      })

    this.#sections.walk({ replica, after }, (section, from) => {
      if (typeof section === 'string') {
        // The changes before the damage are still delivered.
        if (resolved > after) finish(minVersion(resolved, upTo))
        else done(section)
        return null
      }
      for (const change of section.changesOf(span, from))
        if (change.version > after && change.version <= upTo) changes.push(change)
      let reached = section.summary
      resolved = maxVersion(resolved, reached.resolved)
      if (bytesLeft === null) this.#remember(reached)
      else bytesLeft -= section.costBytes
      if (bytesLeft !== null && (bytesLeft <= 0 || changes.length >= CHANGES_MIN)) {
        bytesLeft = null
        upTo = minVersion(upTo, resolved > after ? resolved : reached.upTo)
      }
      for (const known of this.#summaries)
        if (known.after <= reached.upTo && reached.upTo < known.upTo && known.oldestChange > upTo) reached = known
      if (!isLast(reached)) return reached.upTo
      finish(upTo)
      return null
    })
  }

  #remember(summary: SectionSummary): void {
    const others = this.#summaries.filter(({ after }) => after !== summary.after).slice(1 - SUMMARIES_MAX)
    this.#summaries = [...others, summary].sort((a, b) => a.after - b.after)
  }
}
