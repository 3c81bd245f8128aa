import type { NodeId, RangeId } from '../../../common/base/ids.js'
import type { NodeHealth } from '../../../common/base/placement.js'
import type { NodePicture } from '../../placement/picture.js'
import type { StatsResponseMessage, RangeStats, StatsRequestMessage } from '../ports.js'
import { differs } from './figures.js'

const QUIET_AFTER_SURVEYS = 3
const YOUNG_SURVEYS = 60

interface Asked {
  figures: Omit<StatsResponseMessage, 'ranges'> | null
  /** Surveys since its last answer. They are its measure of time, so an arranger that stood still blames nobody. */
  missed: number
  /** For how long it had been silent before the first survey; 0 once it has answered. */
  silentBeforeMs: number
  youngUntil: number
}

/** What the nodes have told one arranger. */
export class Census {
  readonly #surveyMs: number
  readonly #silentMs: (node: NodeId) => number
  readonly #nodes = new Map<NodeId, Asked>()
  readonly #ranges = new Map<RangeId, RangeStats & { readonly leader: NodeId }>()
  #surveys = 0
  /** Rises when the figures of a range change. */
  revision = 0

  /**
   * `surveyMs`: the time between two calls of `survey`. `silentMs`: since any node has had a beat of that one. Without
   * it, a dead node would never be replaced if arrangers changed more often than it takes to count as dead.
   */
  constructor(surveyMs: number, silentMs: (node: NodeId) => number) {
    this.#surveyMs = surveyMs
    this.#silentMs = silentMs
  }

  survey(nodes: readonly NodeId[], send: (to: NodeId, message: StatsRequestMessage) => void): void {
    this.#surveys++
    for (const node of nodes) {
      const silentBeforeMs = this.#surveys === 1 ? this.#silentMs(node) : 0
      const asked = this.#nodes.get(node) ?? { figures: null, missed: 0, silentBeforeMs, youngUntil: 0 }
      this.#nodes.set(node, asked)
      asked.missed++
      send(node, { type: 'statsRequest', poll: this.#surveys, lastReceived: asked.figures?.poll ?? 0 })
    }
  }

  heard(from: NodeId, { ranges, ...figures }: StatsResponseMessage): void {
    const asked = this.#nodes.get(from)
    if (asked === undefined) return
    if (asked.missed > QUIET_AFTER_SURVEYS) asked.youngUntil = this.#surveys + YOUNG_SURVEYS
    asked.missed = 0
    asked.silentBeforeMs = 0
    asked.figures = figures
    for (const told of ranges) {
      const { term = 0, bytes = null, load = told.load } = this.#ranges.get(told.range) ?? {}
      if (told.term < term) continue
      const isResized = told.bytes !== null && (bytes === null || differs(bytes, told.bytes))
      // A new leader has hardly seen requests yet. If its node looked idle it would get more leads.
      this.#ranges.set(told.range, {
        ...told,
        leader: from,
        load: told.term > term ? load : told.load,
        bytes: isResized ? told.bytes : bytes,
      })
      this.revision++
    }
  }

  /** Whether the node has answered, or has had the time. */
  knows(node: NodeId): boolean {
    const asked = this.#nodes.get(node)
    return asked !== undefined && (asked.figures !== null || asked.missed > QUIET_AFTER_SURVEYS)
  }

  hasData(node: NodeId): boolean {
    return this.#nodes.get(node)?.figures?.hasData ?? false
  }

  range(range: RangeId) {
    return this.#ranges.get(range)
  }

  node(node: NodeId, deadAfterMs: number): Omit<NodePicture, 'intent'> {
    const asked = this.#nodes.get(node)
    const { locality = [], capacityBytes = null, isFull = false, busyPercent = 0 } = asked?.figures ?? {}
    const health = asked === undefined ? 'suspect' : this.#healthOf(asked, deadAfterMs)
    return { node, domains: locality, capacityBytes, isFull, busyPercent, health }
  }

  #healthOf({ figures, missed, silentBeforeMs, youngUntil }: Asked, deadAfterMs: number): NodeHealth {
    const silentMs = silentBeforeMs + (missed - 1) * this.#surveyMs
    if (missed > QUIET_AFTER_SURVEYS) return silentMs >= deadAfterMs ? 'dead' : 'suspect'
    if (figures === null) return 'suspect'
    return this.#surveys < youngUntil ? 'joining' : 'up'
  }
}
