import { voterNodes } from '../../../common/base/descriptor.js'
import type { NodeId } from '../../../common/base/ids.js'
import { NO_VERSION } from '../../../common/base/ids.js'
import {
  knownLostNodes,
  type NodeInventory,
  type RecoveryCommand,
  type RecoveryRecord,
  INVENTORY_PAGE_CHARACTERS,
} from '../../../common/base/recovery.js'
import type { RecoverRequest, Reply, ReplyError } from '../../../common/protocol/requests.js'
import { errorReply, failure } from '../replies.js'
import type { RecoveryParts } from './parts.js'
import { runSteps } from './steps.js'
import { highestIds, surveyOf } from './survey.js'

/** A node's part in the recovery from a lost majority (decision 0038). It decides nothing: see `planRecovery`. */
export class Recovery {
  readonly #parts: RecoveryParts
  /** No survey is taken meanwhile: keys that pass from one replica to another would seem to have no copy. */
  #isBusy = false
  /** The survey whose pages are being read. */
  #open: { readonly reader: number; readonly text: string } | null = null
  #countedRevision = 0

  constructor(parts: RecoveryParts) {
    this.#parts = parts
  }

  reply({ id, command }: RecoverRequest): Reply {
    const page = this.#isBusy
      ? failure('UNAVAILABLE', 'this node is busy with a step of a recovery')
      : this.#take(command)
    return typeof page === 'string' ? { kind: 'recovering', id, version: NO_VERSION, page } : errorReply(id, page)
  }

  /** Nodes that join later must keep the lost ones out, too, and keep the records when the survivors have left. */
  peerUp(node: NodeId): void {
    for (const record of this.#parts.roster.records) this.#parts.send(node, { type: 'recovered', record })
  }

  keep(record: RecoveryRecord, done = (): void => {}): void {
    const { roster, logger, nodes, send } = this.#parts
    const isKnown = roster.records.some(({ atMs }) => atMs === record.atMs)
    roster.keep(record, done)
    if (isKnown) return
    const lost = knownLostNodes(record.lost)
    logger.log('warn', 'a lost majority is recovered: acknowledged writes may be missing', { atMs: record.atMs, lost })
    for (const node of nodes.others) send(node, { type: 'recovered', record })
    this.countClocks()
  }

  /** Moves change how many clocks are needed. The index shows when there were any, as counting goes through all replicas. */
  maybeCountClocks(): void {
    const { index, time } = this.#parts
    if (index.revision !== this.#countedRevision || time.clusterMs === null) this.countClocks()
    this.#countedRevision = index.revision
  }

  /** Tells log time of how many nodes it needs a majority, which a recovery lowers. */
  countClocks(): void {
    const { replicas, nodes, roster, time } = this.#parts
    const lost = new Set(roster.peers.filter(({ isFenced }) => isFenced).map(({ node }) => node))
    const own = [...replicas.values()]
    const count = (ids: readonly NodeId[]) => ids.filter((node) => !lost.has(node)).length
    const counts = own.map(({ descriptor }) => count(voterNodes(descriptor)))
    // A node without voters assigns no versions, but clients learn the time from its hello.
    if (!own.some(({ id, raft }) => raft.configuration.voters.includes(id))) counts.push(count([...nodes.byId.keys()]))
    time.requireMajorityOf(counts.reduce((most, each) => Math.max(most, each), 1))
  }

  #take(order: RecoveryCommand): string | ReplyError {
    if (order.kind === 'inventory') return this.#page(order)
    const { roster, self, wake } = this.#parts
    const heard = [self, ...roster.peers.filter(({ isReachable }) => isReachable)].map(({ node }) => node)
    const alive = order.kind === 'record' ? order.record.lost.find(({ node }) => heard.includes(node)) : undefined
    if (alive !== undefined)
      return failure('PERMISSION_DENIED', `node ${alive.node} is not lost: node ${self.node} hears it`)
    if (order.kind === 'steps' && roster.records.length === 0) {
      return failure('PERMISSION_DENIED', 'got the steps of a recovery, expected its record first')
    }
    this.#isBusy = true
    const done = (): void => {
      this.#isBusy = false
    }
    if (order.kind === 'record') this.keep(order.record, done)
    else runSteps(this.#parts, order, done)
    wake()
    return ''
  }

  #page({ reader, offset }: RecoveryCommand & { kind: 'inventory' }): string | ReplyError {
    if (offset === 0) this.#open = { reader, text: JSON.stringify(this.#survey()) }
    if (this.#open?.reader !== reader)
      return failure('PERMISSION_DENIED', 'another recovery surveys this node: run only one')
    const page = this.#open.text.slice(offset, offset + INVENTORY_PAGE_CHARACTERS)
    if (page.length < INVENTORY_PAGE_CHARACTERS) this.#open = null
    return page
  }

  #survey(): NodeInventory {
    const { self, replicas, roster } = this.#parts
    return {
      node: self.node,
      replicas: [...replicas.values()].map((replica) => surveyOf(replica, this.#parts)),
      peers: roster.peers,
      highest: highestIds(this.#parts),
      records: roster.durableRecords,
    }
  }
}
