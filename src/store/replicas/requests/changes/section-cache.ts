import type { Version } from '../../../../common/base/ids.js'
import type { Limits } from '../../../../common/base/limits.js'
import type { StateStore } from '../../../storage/types.js'
import type { Replica } from '../../replica/replica.js'
import { readChangeLogSection } from './change-log-reader.js'
import { IndexedSection } from './indexed-section.js'
import { firstWhere } from './key-index.js'

/** Watchers resume over a few seconds, because their retries are spread out. */
const UNUSED_MS_MAX = 5_000
/** Watchers take turns by the page, so those that began together stay within the cache, however long the log is. */
const PAGES_PER_CACHE = 4

interface SectionCacheDeps {
  readonly limits: Limits
  readonly state: Pick<StateStore, 'readChangeLog'>
  monotonicMs(): number
}

/**
 * Gets the section that contains the records directly above `from`, and perhaps earlier ones. Returns the version to
 * continue from, which must be below the replica's clock, or null to end the walk. A failure always ends it.
 */
type SectionVisitor = (section: IndexedSection | 'corrupt' | 'outdated', from: Version) => Version | null

/** A change log only grows, as long as its replica keeps this state epoch and generation. */
interface CachedLog {
  readonly stateEpoch: number
  readonly generation: number
  /** Ascending by both of their bounds. Neighbours may overlap. */
  readonly sections: IndexedSection[]
  /** The walks that wait for the read in progress, which may be what they need. Null if there is none. */
  waiting: (() => void)[] | null
}

/**
 * Reads the change logs of a node's replicas for watchers that are behind, and shares what it has read among them
 * (decision 0029). A section can outlive its records, so callers check that the changes that they serve are retained.
 */
export class SectionCache {
  readonly #deps: SectionCacheDeps
  readonly #logs = new WeakMap<Replica, CachedLog>()
  /** All cached sections, least recently used first. */
  readonly #uses = new Map<IndexedSection, { readonly log: CachedLog; readonly atMs: number }>()
  #bytes = 0

  constructor(deps: SectionCacheDeps) {
    this.#deps = deps
  }

  get bytes(): number {
    return this.#bytes
  }

  get isEmpty(): boolean {
    return this.#uses.size === 0
  }

  /** The sum of `costBytes` at which a page of changes should end. */
  get pageBytesMax(): number {
    return this.#deps.limits.recentChangesBytesMax / PAGES_PER_CACHE
  }

  /** Visits the sections of a change log above `after`. Cached ones are visited synchronously. */
  walk({ replica, after }: { replica: Replica; after: Version }, visit: SectionVisitor): void {
    this.#continue({ replica, log: this.#logOf(replica), visit }, after)
  }

  dropUnused(): void {
    const oldestMs = this.#deps.monotonicMs() - UNUSED_MS_MAX
    for (const [section, { atMs }] of this.#uses) {
      if (atMs > oldestMs) return
      this.#drop(section)
    }
  }

  #logOf(replica: Replica): CachedLog {
    const known = this.#logs.get(replica)
    if (known !== undefined && isCurrent(known, replica)) return known
    const { stateEpoch, descriptor } = replica
    const log = { stateEpoch, generation: descriptor.generation, sections: [], waiting: null }
    this.#logs.set(replica, log)
    return log
  }

  #continue(walk: Walk, after: Version | null): void {
    const { replica, log, visit } = walk
    for (let from = after; from !== null;) {
      if (!isCurrent(log, replica)) return void visit('outdated', from)
      const section = log.sections[indexAbove(log, from) - 1]
      if (section === undefined || section.summary.upTo <= from) return this.#read(walk, from)
      this.#markUsed(section, log)
      from = visit(section, from)
    }
  }

  #read(walk: Walk, after: Version): void {
    const { replica, log, visit } = walk
    if (log.waiting !== null) return void log.waiting.push(() => this.#continue(walk, after))
    const { state, limits } = this.#deps
    const bytesMax = limits.changesLogReadBytes
    const waiting: (() => void)[] = []
    log.waiting = waiting
    readChangeLogSection(state, { replica, after, bytesMax }, (read) => {
      log.waiting = null
      if (typeof read !== 'string' && read.isFull) limits.hit('changesLogReadBytes')
      const section = typeof read === 'string' ? read : this.#add(new IndexedSection(read, { after, bytesMax }), log)
      // The others go first, or a long walk would keep them from the disk.
      for (const resume of waiting) resume()
      this.#continue(walk, visit(section, after))
    })
  }

  #add(section: IndexedSection, log: CachedLog): IndexedSection {
    const { after, upTo } = section.summary
    const at = indexAbove(log, after)
    while (at < log.sections.length && log.sections[at]!.summary.upTo <= upTo) this.#drop(log.sections[at]!)
    log.sections.splice(at, 0, section)
    this.#bytes += section.bytes
    this.#markUsed(section, log)
    while (this.#deps.limits.exceeds('recentChangesBytesMax', this.#bytes)) this.#drop(this.#uses.keys().next().value!)
    return section
  }

  #markUsed(section: IndexedSection, log: CachedLog): void {
    this.#uses.delete(section)
    this.#uses.set(section, { log, atMs: this.#deps.monotonicMs() })
  }

  #drop(section: IndexedSection): void {
    const { sections } = this.#uses.get(section)!.log
    sections.splice(sections.indexOf(section), 1)
    this.#uses.delete(section)
    this.#bytes -= section.bytes
  }
}

interface Walk {
  readonly replica: Replica
  readonly log: CachedLog
  readonly visit: SectionVisitor
}

function isCurrent({ stateEpoch, generation }: CachedLog, replica: Replica): boolean {
  return stateEpoch === replica.stateEpoch && generation === replica.descriptor.generation
}

/** The index of the first section that begins above a version. */
function indexAbove({ sections }: CachedLog, version: Version): number {
  return firstWhere(sections, ({ summary }) => summary.after > version)
}
