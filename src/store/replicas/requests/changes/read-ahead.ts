import type { Span } from '../../../../common/base/descriptor.js'
import { NO_VERSION, type Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import { contains } from '../../../../common/base/span.js'
import { LAST_VERSION, minVersion } from '../../../../common/base/version.js'
import type { KeyVersion } from '../../../kv/types.js'
import type { StateStore } from '../../../storage/types.js'
import type { Replica } from '../../replica/replica.js'
import { type ChangeLogSection, readChangeLogSection } from './change-log-reader.js'

/** With sections of 128 KiB, this covers 512 MiB of a change log. */
const SUMMARIES_MAX = 4_096

/** What is remembered of the change log records with after < timestamp <= upTo. */
interface SectionSummary {
  readonly after: Version
  readonly upTo: Version
  /** The lowest version of their changes. */
  readonly oldestChange: Version
  /** All later records have only changes above this version. */
  readonly resolved: Version
}

/** Every change of a span above a requested version and up to `upTo`, in version order. */
interface ChangeList {
  readonly changes: readonly KeyVersion[]
  readonly upTo: Version
}

/**
 * Lists the changes in a range's change log in version order, which is not the order of the log: a transaction's
 * changes have the version of its commit, but are logged later, when its locks are resolved.
 *
 * A list normally ends at the oldest lock that is still open after its section of the log. If a lock outlasts the whole
 * section, the reader goes on until that lock is resolved. Every page behind an old lock would read the same sections
 * again, so their summaries are cached, and those without a wanted change are skipped.
 */
export class ReadAhead {
  readonly #state: Pick<StateStore, 'readChangeLog'>
  readonly #limits: Limits
  /** In ascending order. */
  #summaries: SectionSummary[] = []

  constructor({ state, limits }: { state: Pick<StateStore, 'readChangeLog'>; limits: Limits }) {
    this.#state = state
    this.#limits = limits
  }

  /** `after` must be below the resolved version of the span. */
  list(
    { replica, span, after }: { replica: Replica; span: Span; after: Version },
    done: (list: ChangeList | 'corrupt' | 'outdated') => void,
  ): void {
    const { clock } = replica
    const changes: KeyVersion[] = []
    let upTo = replica.machine.resolvedVersion(span)
    const isLast = (summary: SectionSummary): boolean => summary.resolved >= upTo || summary.upTo >= clock
    const read = (from: Version): void =>
      readChangeLogSection(
        this.#state,
        { replica, after: from, bytesMax: this.#limits.changesLogReadBytes },
        (section) => {
          if (typeof section === 'string') return done(section)
          if (section.isFull) this.#limits.hit('changesLogReadBytes')
          let reached = summarize(from, section)
          if (from > after) this.#remember(reached)
          else upTo = minVersion(upTo, reached.resolved > after ? reached.resolved : reached.upTo)
          for (const change of section.records.flatMap((record) => record.changes))
            if (change.version > after && change.version <= upTo && contains(span, change.key)) changes.push(change)
          for (const known of this.#summaries)
            if (known.after <= reached.upTo && reached.upTo < known.upTo && known.oldestChange > upTo) reached = known
          if (isLast(reached)) done({ changes: changes.sort((a, b) => a.version - b.version), upTo })
          else read(reached.upTo)
        },
      )
    read(after)
  }

  #remember(summary: SectionSummary): void {
    const others = this.#summaries.filter(({ after }) => after !== summary.after).slice(1 - SUMMARIES_MAX)
    this.#summaries = [...others, summary].sort((a, b) => a.after - b.after)
  }
}

function summarize(after: Version, { records, upTo }: ChangeLogSection): SectionSummary {
  let oldestChange = LAST_VERSION
  for (const { changes } of records) for (const { version } of changes) oldestChange = minVersion(oldestChange, version)
  const last = records.at(-1)
  // A section without records does not tell which locks are open.
  return { after, upTo, oldestChange, resolved: last === undefined ? NO_VERSION : (last.oldestLock ?? upTo) }
}
