import type { Span } from '../../../../common/base/descriptor.js'
import { NO_VERSION, type Version } from '../../../../common/base/ids.js'
import { LAST_VERSION, minVersion } from '../../../../common/base/version.js'
import type { KeyVersion } from '../../../kv/types.js'
import type { ChangeLogSection } from './change-log-reader.js'
import { firstWhere, KeyIndex } from './key-index.js'

/** The heap memory of a section, and of each record and change in it, besides the keys. */
const SECTION_BYTES = 1_024
const RECORD_BYTES = 80
const CHANGE_BYTES = 104

/** What is remembered of the change log records with after < timestamp <= upTo. */
export interface SectionSummary {
  readonly after: Version
  readonly upTo: Version
  /** The lowest version of their changes. */
  readonly oldestChange: Version
  /** All later records have only changes above this version. */
  readonly resolved: Version
}

interface RecordStart {
  readonly timestamp: Version
  readonly digestBefore: number
  /** How many changes the earlier records of the section have. */
  readonly position: number
}

/** What watches need of a section of a change log. It serves any span, from any version within the section. */
export class IndexedSection {
  readonly summary: SectionSummary
  /** An estimate of its memory. */
  readonly bytes: number
  /** Its memory, or what had to be read for it if that is more. */
  readonly costBytes: number
  readonly #records: RecordStart[] = []
  readonly #changes: KeyVersion[] = []
  readonly #index: KeyIndex
  readonly #latestDigest: number

  constructor(section: ChangeLogSection, { after, bytesMax }: { after: Version; bytesMax: number }) {
    const { records, upTo, isFull } = section
    let oldestChange = LAST_VERSION
    let bytes = SECTION_BYTES + records.length * RECORD_BYTES
    for (const { timestamp, previous, changes } of records) {
      this.#records.push({ timestamp, digestBefore: previous.digest, position: this.#changes.length })
      for (const change of changes) {
        this.#changes.push(change)
        oldestChange = minVersion(oldestChange, change.version)
        bytes += CHANGE_BYTES + change.key.length
      }
    }
    const last = records.at(-1)
    // A section without records does not tell which locks are open.
    this.summary = { after, upTo, oldestChange, resolved: last === undefined ? NO_VERSION : (last.oldestLock ?? upTo) }
    this.bytes = bytes
    this.costBytes = isFull ? Math.max(bytes, bytesMax) : bytes
    this.#index = new KeyIndex(this.#changes)
    this.#latestDigest = section.latestDigest
  }

  /** The changes of a span in the records above `after`, in the order of the log. */
  changesOf(span: Span, after: Version): KeyVersion[] {
    const first = this.#recordAbove(after)?.position ?? this.#changes.length
    const positions = this.#index.positionsIn(span).filter((position) => position >= first)
    return positions.map((position) => this.#changes[position]!)
  }

  /** The range's digest at a version below `upTo`. Only a section that has reached the log's end has no later record. */
  digestAt(version: Version): number {
    return this.#recordAbove(version)?.digestBefore ?? this.#latestDigest
  }

  #recordAbove(version: Version): RecordStart | undefined {
    return this.#records[firstWhere(this.#records, ({ timestamp }) => timestamp > version)]
  }
}
