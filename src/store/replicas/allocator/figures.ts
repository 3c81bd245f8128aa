import { META_RANGE, type NodeId, type RangeId, type Term } from '../../../common/base/ids.js'
import type { StatsResponseMessage, RangeStats, StatsRequestMessage } from '../ports.js'
import type { Replica } from '../replica.js'
import type { Site } from '../store-options.js'
import { scanIntervalFactor } from '../maintenance/jobs.js'

const RANGES_PER_MESSAGE = 2_000
const WALK_EVERY_SURVEYS = 5
/** Each leader measures its own LevelDB: smaller differences would set off moves whenever leads move. */
const NOTABLE_PART = 1 / 5

export interface FiguresParts {
  readonly site: Site
  readonly replicas: ReadonlyMap<RangeId, Replica>
  bytesOf(replica: Replica): number | null
  busyShare(): number
  isFull(): boolean
}

export function differs(a: number, b: number): boolean {
  return Math.abs(a - b) > NOTABLE_PART * Math.max(a, b)
}

/** Answers the arranger's surveys: with this node's figures, and those of the ranges led here that it does not have. */
export class Figures {
  readonly #parts: FiguresParts
  #told = new WeakMap<Replica, RangeStats>()
  #last: { readonly to: NodeId; readonly survey: number } | null = null
  /** Their figures may have changed. */
  readonly #due = new Set<RangeId>()
  /** The terms in which this node leads by an operator's wish. */
  readonly #pinned = new WeakMap<Replica, Term>()

  constructor(parts: FiguresParts) {
    this.#parts = parts
  }

  led({ range }: Replica): void {
    this.#due.add(range)
  }

  pin(replica: Replica, term: Term): void {
    this.#pinned.set(replica, term)
    this.led(replica)
  }

  isPinned(replica: Replica): boolean {
    return this.#pinned.get(replica) === replica.raft.term
  }

  answer(to: NodeId, { poll, lastReceived }: StatsRequestMessage): StatsResponseMessage {
    const { replicas, site, busyShare, isFull } = this.#parts
    const hasMissed = this.#last?.to !== to || this.#last.survey !== lastReceived
    this.#last = { to, survey: poll }
    if (hasMissed) this.#told = new WeakMap()
    if (hasMissed || poll % (WALK_EVERY_SURVEYS * scanIntervalFactor(replicas)) === 0) {
      for (const replica of replicas.values()) if (replica.isLeader) this.led(replica)
    }
    const node = { ...site, busyPercent: Math.round(100 * busyShare()), isFull: isFull() }
    const hasData = replicas.size > Number(replicas.has(META_RANGE))
    return { type: 'statsResponse', poll, ...node, hasData, ranges: this.#takeNews() }
  }

  #takeNews(): RangeStats[] {
    const news: RangeStats[] = []
    for (const range of this.#due) {
      if (news.length === RANGES_PER_MESSAGE) break
      this.#due.delete(range)
      const replica = this.#parts.replicas.get(range)
      if (!replica?.isLeader) continue
      const bytes = this.#parts.bytesOf(replica)
      const load = Math.round(replica.load.perSecond)
      const figures = { range, term: replica.raft.term, bytes, load, isPinned: this.isPinned(replica) }
      const told = this.#told.get(replica)
      if (!isNews(figures, told)) continue
      // The arranger does not believe the first load of a term, so the next one is news.
      this.#told.set(replica, told?.term === figures.term ? figures : { ...figures, load: -1 })
      news.push(figures)
    }
    return news
  }
}

function isNews(now: RangeStats, told: RangeStats | undefined): boolean {
  if (told?.term !== now.term || told.isPinned !== now.isPinned || differs(told.load, now.load)) return true
  return now.bytes !== null && (told.bytes === null || differs(told.bytes, now.bytes))
}
