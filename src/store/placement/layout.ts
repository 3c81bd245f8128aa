import { META_RANGE, type NodeId, type RangeId } from '../../common/base/ids.js'
import { isUnderReplicated } from '../../common/base/placement.js'
import { after, isLive, type NodePicture, type Order, type Picture, type RangePicture, unfitness } from './picture.js'

/** What a range weighs besides its bytes, so that empty ranges are spread by their number. */
const RANGE_BYTES = 2 ** 20
/** No node takes a replica with which it would hold more than this part of its disk. */
const TAKES_UP_TO = 0.75
/** Above the number of pairs among the voters of a range. */
const PAIRS_MAX = 64

/** How many orders may be open at once. */
export interface Bounds {
  readonly movesIn: number
  readonly movesOut: number
  readonly leads: number
}

/** The nodes of one host share its cores, so leads are balanced between hosts. */
export interface Host {
  load: number
  leads: number
}

export interface NodeLayout extends NodePicture {
  readonly host: Host
  /** To each node, by id: the failure domains that they share. */
  readonly closeness: readonly number[]
  weight: number
  /** What it may weigh more, if its ranges that are not measured are as large as the largest. */
  doubt: number
  leads: number
  movesIn: number
  movesOut: number
  /** One of the moves into it makes a missing copy. */
  isRestoring: boolean
}

export interface Pair {
  readonly from: NodeLayout
  readonly to: NodeLayout
}

/** An order without what follows from its range. */
export type Wish = Pick<Order, 'kind' | 'from' | 'to' | 'rule'> & { why(): string }

export function weightOf({ range, bytes }: RangePicture): number {
  return range === META_RANGE ? 0 : RANGE_BYTES + (bytes ?? 0)
}

export function swapped(voters: readonly NodeId[], { from, to }: Pick<Order, 'from' | 'to'>): NodeId[] {
  return [...voters.filter((node) => node !== from), ...(to === null ? [] : [to])]
}

/** The item with the lowest scores, of which earlier ones count first; of equal items the first. */
export function least<T>(items: readonly T[], scoresOf: (item: T) => readonly number[]): T | undefined {
  let best: T | undefined
  let lowest: readonly number[] = []
  for (const item of items) {
    const scores = scoresOf(item)
    if (best !== undefined && !isLower(scores, lowest)) continue
    best = item
    lowest = scores
  }
  return best
}

function isLower(a: readonly number[], b: readonly number[]): boolean {
  for (let at = 0; at < a.length; at++) if (a[at] !== b[at]) return a[at]! < b[at]!
  return false
}

/** One pair of voters in a wider domain outweighs all pairs in narrower ones. */
function closenessOf(a: readonly string[], b: readonly string[], levels: number): number {
  let closeness = 0
  for (let level = 0; level < a.length && a[level] === b[level]; level++) closeness += PAIRS_MAX ** (levels - 1 - level)
  return closeness
}

/** What lies on each node and host, as if all open orders were done, and those that are given here. */
export class Layout {
  readonly replicas: number
  /** By id. */
  readonly nodes: readonly NodeLayout[]
  /** Those that take replicas and leads. */
  readonly fit: readonly NodeLayout[]
  readonly orders: Order[] = []
  /** Of the fit nodes and their hosts, if these had everything. */
  readonly mean: { readonly weight: number; readonly load: number; readonly leads: number }
  readonly #byId: NodeLayout[] = []
  readonly #bounds: Bounds
  readonly #largestBytes: number
  readonly #ordered = new Set<RangeId>()
  #leadOrders = 0

  constructor({ replicas, nodes, ranges, open }: Picture, bounds: Bounds) {
    this.replicas = replicas
    this.#bounds = bounds
    this.#largestBytes = ranges.reduce((most, { bytes }) => Math.max(most, bytes ?? 0), 0)
    const hosts = new Map(nodes.map(({ domains }) => [domains.join(), { load: 0, leads: 0 }]))
    const levels = Math.max(...nodes.map(({ domains }) => domains.length))
    // By name: objects made by spreading are slower to read, and these are read for each range and rule.
    for (const { node, domains, health, intent, capacityBytes, isFull, busyPercent } of nodes) {
      const host = hosts.get(domains.join())!
      const closeness: number[] = []
      for (const other of nodes)
        closeness[other.node] = other.node === node ? 0 : closenessOf(domains, other.domains, levels)
      this.#byId[node] = {
        node,
        domains,
        health,
        intent,
        capacityBytes,
        isFull,
        busyPercent,
        host,
        closeness,
        weight: 0,
        doubt: 0,
        leads: 0,
        movesIn: 0,
        movesOut: 0,
        isRestoring: false,
      }
    }
    this.nodes = Object.values(this.#byId)
    this.fit = this.nodes.filter((node) => unfitness(node) === null)
    const orders = new Map(open.map((order) => [order.range, order]))
    for (const range of ranges) {
      this.#count(range, 1)
      const order = orders.get(range.range)
      if (order !== undefined) this.#take(range, order)
    }
    const fitHosts = new Set(this.fit.map(({ host }) => host)).size
    this.mean = {
      weight: this.nodes.reduce((sum, { weight }) => sum + weight, 0) / this.fit.length,
      load: ranges.reduce((sum, { load }) => sum + load, 0) / fitHosts,
      leads: ranges.length / fitHosts,
    }
  }

  node(id: NodeId): NodeLayout {
    return this.#byId[id]!
  }

  liveAmong(nodes: readonly NodeId[]): number {
    return nodes.reduce((live, node) => (isLive(this.node(node)) ? live + 1 : live), 0)
  }

  /** Whether an order for the range may be given, and could be carried out. */
  isFree({ range, voters, isJoint }: RangePicture): boolean {
    return !this.#ordered.has(range) && !isJoint && 2 * this.liveAmong(voters) > voters.length
  }

  /** How much the node shares with the voters, but for itself and the one that it would replace. */
  crowding({ closeness }: NodeLayout, voters: readonly NodeId[], replaced: NodeId | null = null): number {
    let crowding = 0
    for (const voter of voters) if (voter !== replaced) crowding += closeness[voter]!
    return crowding
  }

  /** By how much the move would make the spread worse; negative: better. */
  worsening(voters: readonly NodeId[], from: NodeLayout, to: NodeLayout): number {
    return this.crowding(to, voters, from.node) - this.crowding(from, voters)
  }

  /** Why the node can't get a voter of the range; null if it can. */
  obstacle(range: RangePicture, node: NodeLayout): string | null {
    const unfit = unfitness(node)
    if (unfit !== null) return unfit
    if (range.voters.includes(node.node)) return 'has a replica already'
    if (range.shunned.includes(node.node)) return 'did not take it a moment ago'
    const { capacityBytes, weight } = node
    return capacityBytes !== null && weight + weightOf(range) > TAKES_UP_TO * capacityBytes ? 'has no room' : null
  }

  targets(range: RangePicture): NodeLayout[] {
    return this.fit.filter((node) => this.obstacle(range, node) === null)
  }

  /** Gives the order if the bounds allow it. */
  order(range: RangePicture, wish: Wish): void {
    if (!this.#hasSlot(range, wish)) return
    const voters = wish.kind === 'move' ? swapped(range.voters, wish) : range.voters
    const { kind, from, to, rule, why } = wish
    const order = { kind, from, to, rule, why: why(), range: range.range, voters, bytes: range.bytes ?? 0 }
    this.orders.push(order)
    this.#take(range, order)
  }

  /** Other moves take minutes, so one missing copy at a time does not wait for those into its target. */
  #hasSlot(range: RangePicture, { kind, from, to }: Wish): boolean {
    const { leads, movesIn, movesOut } = this.#bounds
    if (kind !== 'move') return this.#leadOrders < leads
    if (from !== null && this.node(from).movesOut >= movesOut) return false
    return to === null || this.node(to).movesIn < movesIn || (this.#isUnderReplicated(range) && !this.node(to).isRestoring)
  }

  #isUnderReplicated({ voters }: RangePicture): boolean {
    return isUnderReplicated({ live: this.liveAmong(voters), voters: voters.length })
  }

  #take(range: RangePicture, order: Order): void {
    const { kind, from, to } = order
    this.#ordered.add(range.range)
    this.#count(range, -1)
    this.#count(after(range, order), 1)
    if (order.isLate) return
    if (kind !== 'move') this.#leadOrders++
    if (kind === 'move' && from !== null) this.node(from).movesOut++
    if (kind === 'move' && to !== null) this.node(to).movesIn++
    if (kind === 'move' && to !== null && this.#isUnderReplicated(range)) this.node(to).isRestoring = true
  }

  #count(range: RangePicture, sign: 1 | -1): void {
    for (const node of range.voters) this.node(node).weight += sign * weightOf(range)
    if (range.bytes === null) for (const node of range.voters) this.node(node).doubt += sign * this.#largestBytes
    if (range.leader === null) return
    const leader = this.node(range.leader)
    leader.leads += sign
    leader.host.leads += sign
    leader.host.load += sign * range.load
  }
}
