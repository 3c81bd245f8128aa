import type { Generation, NodeId, RangeId } from '../../../common/base/ids.js'
import { describeOperation, isRepair } from '../../../common/base/placement.js'
import type { Logger } from '../../../common/base/ports.js'
import {
  isLeaving,
  isLive,
  type NodePicture,
  type Order,
  type RangePicture,
  unfitness,
} from '../../placement/picture.js'

/** How long an order may show no effect. */
const PATIENCE_MS = { move: 30_000, transfer: 10_000, split: 60_000 }
/** A move whose learner is there is late after as much more as a slow snapshot takes, and given up after so many times that. */
const BEGUN = { bytesPerMs: 83, times: 20 }
const HELD_MS = 600_000
const SHUNNED_MS = 30_000
const DONE_KEPT = 50

/** A range as it is now, and the nodes. */
export interface Present {
  readonly range: RangePicture
  readonly generation: Generation
  node(id: NodeId): NodePicture
}

interface Open {
  readonly order: Order
  readonly before: Omit<Present, 'node'>
  readonly sinceMs: number
}

interface Mark {
  readonly kind: 'held' | 'lead held' | 'shunned'
  readonly node: NodeId
  readonly untilMs: number
}

type Marks = Pick<RangePicture, 'held' | 'isLeadHeld' | 'shunned'>
const UNMARKED: Marks = { held: [], isLeadHeld: false, shunned: [] }

/** The orders of one arranger, from when they are given until their ranges show them done, and what they leave behind. */
export class Orders {
  readonly #logger: Logger
  readonly #nowMs: () => number
  readonly #open = new Map<RangeId, Open>()
  readonly #marks = new Map<RangeId, readonly Mark[]>()
  /** The latest first. */
  done: readonly Order[] = []
  /** Rises when an order is late or ends, or a mark does. */
  revision = 0

  constructor(logger: Logger, nowMs: () => number) {
    this.#logger = logger
    this.#nowMs = nowMs
  }

  get open(): Order[] {
    return [...this.#open.values()].map(({ order }) => order)
  }

  marksOf(range: RangeId): Marks {
    const marks = this.#marks.get(range)
    if (marks === undefined) return UNMARKED
    const nodes = (of: Mark['kind']) => marks.filter(({ kind }) => kind === of).map(({ node }) => node)
    return { held: nodes('held'), isLeadHeld: nodes('lead held').length > 0, shunned: nodes('shunned') }
  }

  give(order: Order, before: Present): void {
    this.#open.set(order.range, { order, before, sinceMs: this.#nowMs() })
    this.#wal('order given', order)
  }

  review(presentOf: (range: RangeId) => Present): void {
    for (const [range, open] of this.#open) {
      const present = presentOf(range)
      if (isDone(open, present)) this.#completed(open.order)
      else if (!isStillWanted(open, present)) this.#end('order withdrawn', open.order)
      else this.#checkAge(open, present)
    }
  }

  expireMarks(): void {
    const nowMs = this.#nowMs()
    for (const [range, marks] of this.#marks) {
      const left = marks.filter(({ untilMs }) => untilMs > nowMs)
      if (left.length < marks.length) this.revision++
      if (left.length > 0) this.#marks.set(range, left)
      else this.#marks.delete(range)
    }
  }

  #checkAge(open: Open, { range }: Present): void {
    const { kind, to, bytes, why, isLate } = open.order
    const ageMs = this.#nowMs() - open.sinceMs
    const hasBegun = kind === 'move' && (range.isJoint || (to !== null && range.learners.includes(to)))
    const lateMs = PATIENCE_MS[kind] + Math.max(bytes, range.bytes ?? 0) / BEGUN.bytesPerMs
    if (ageMs > (hasBegun ? BEGUN.times * lateMs : PATIENCE_MS[kind])) return this.#givenUp(open.order)
    if (isLate || ageMs <= lateMs) return
    const order = { ...open.order, isLate: true, why: `${why}; late: see the logs of its leader and its target` }
    this.#open.set(order.range, { ...open, order })
    this.revision++
    this.#wal('order late', order)
  }

  #completed(order: Order): void {
    const { range, kind, rule, to } = order
    if (to !== null && !isRepair(rule) && rule !== 'drain')
      this.#mark(range, kind === 'move' ? 'held' : 'lead held', to)
    this.done = [order, ...this.done].slice(0, DONE_KEPT)
    this.#end('order done', order)
  }

  #givenUp(order: Order): void {
    if (order.kind === 'split') this.#mark(order.range, 'lead held', order.from!)
    else if (order.to !== null) this.#mark(order.range, 'shunned', order.to)
    this.#end('order given up', order)
  }

  #mark(range: RangeId, kind: Mark['kind'], node: NodeId): void {
    const untilMs = this.#nowMs() + (kind === 'shunned' ? SHUNNED_MS : HELD_MS)
    this.#marks.set(range, [...(this.#marks.get(range) ?? []), { kind, node, untilMs }])
  }

  #end(how: string, order: Order): void {
    this.#open.delete(order.range)
    this.revision++
    this.#wal(how, order)
  }

  #wal(message: string, order: Order): void {
    this.#logger.log('info', message, { range: order.range, order: describeOperation(order), why: order.why })
  }
}

function isDone({ order, before }: Open, { range, generation }: Present): boolean {
  if (order.kind === 'split') return generation > before.generation
  if (order.kind === 'transfer') return range.leader === order.to
  return !range.isJoint && range.learners.length === 0 && areSame(range.voters, order.voters)
}

/** An order that can't be carried out must not keep its slot, nor its range from being repaired. */
function isStillWanted({ order, before }: Open, { range, node }: Present): boolean {
  const { kind, rule, from, to } = order
  const live = range.voters.filter((each) => isLive(node(each))).length
  if (2 * live <= range.voters.length) return false
  if (kind === 'move' && areSame(range.voters, order.voters)) return true
  if (!areSame(range.voters, before.range.voters) || (to !== null && unfitness(node(to)) !== null)) return false
  if (kind !== 'move' && range.leader !== from) return false
  if (rule === 'dead') return !isLive(node(from!))
  if (rule === 'decommissioning') return isLeaving(node(from!))
  if (rule === 'drain') return node(from!).intent !== 'active'
  if (kind !== 'move' && (range.isLeadHeld || node(from!).intent !== 'active')) return false
  return rule === 'replication' || live === range.voters.length
}

function areSame(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((node) => b.includes(node))
}
