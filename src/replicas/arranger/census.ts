import type { NodeId, RangeId } from '../../base/ids.js'
import type { NodeHealth } from '../../base/placement.js'
import type { NodePicture } from '../../range/placement/picture.js'
import type { FiguresMessage, RangeFigures, SurveyMessage } from '../ports.js'
import { differs } from './figures.js'

const QUIET_AFTER_SURVEYS = 3
const YOUNG_SURVEYS = 60

interface Asked {
  figures: Omit<FiguresMessage, 'ranges'> | null
  /** Surveys since its last answer. They are its measure of time, so an arranger that stood still blames nobody. */
  missed: number
  youngUntil: number
}

/** What the nodes have told one arranger. */
export class Census {
  readonly #surveyMs: number
  readonly #nodes = new Map<NodeId, Asked>()
  readonly #ranges = new Map<RangeId, RangeFigures & { readonly leader: NodeId }>()
  #surveys = 0
  /** Rises when the figures of a range change. */
  revision = 0

  /** `surveyMs`: the time between two calls of `survey`. */
  constructor(surveyMs: number) {
    this.#surveyMs = surveyMs
  }

  survey(nodes: readonly NodeId[], send: (to: NodeId, message: SurveyMessage) => void): void {
    this.#surveys++
    for (const node of nodes) {
      const asked = this.#nodes.get(node) ?? { figures: null, missed: 0, youngUntil: 0 }
      this.#nodes.set(node, asked)
      asked.missed++
      send(node, { type: 'survey', survey: this.#surveys, heard: asked.figures?.survey ?? 0 })
    }
  }

  heard(from: NodeId, { ranges, ...figures }: FiguresMessage): void {
    const asked = this.#nodes.get(from)
    if (asked === undefined) return
    if (asked.missed > QUIET_AFTER_SURVEYS) asked.youngUntil = this.#surveys + YOUNG_SURVEYS
    asked.missed = 0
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
    const { domains = [], capacityBytes = null, isFull = false, busyPercent = 0 } = asked?.figures ?? {}
    const health = asked === undefined ? 'quiet' : this.#healthOf(asked, deadAfterMs)
    return { node, domains, capacityBytes, isFull, busyPercent, health }
  }

  #healthOf({ figures, missed, youngUntil }: Asked, deadAfterMs: number): NodeHealth {
    if (missed > QUIET_AFTER_SURVEYS) return (missed - 1) * this.#surveyMs >= deadAfterMs ? 'dead' : 'quiet'
    if (figures === null) return 'quiet'
    return this.#surveys < youngUntil ? 'young' : 'up'
  }
}
