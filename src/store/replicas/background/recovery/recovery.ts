import { voterNodes } from '../../../../common/base/descriptor.js'
import type { NodeId } from '../../../../common/base/ids.js'
import { NO_VERSION } from '../../../../common/base/ids.js'
import {
  INVENTORY_PAGE_CHARACTERS,
  knownLostNodes,
  type NodeInventory,
  type RecoveryCommand,
  type RecoveryRecord,
} from '../../../../common/base/recovery.js'
import type { RecoverRequest, Reply, ReplyError } from '../../../../common/protocol/requests.js'
import { errorReply, failure } from '../../base/replies.js'
import type { RecoveryDeps } from './deps.js'
import { highestIds, inventoryOf } from './inventory.js'
import { runRecoverySteps } from './steps.js'

/**
 * The node side of loss-of-quorum recovery (decision 0038). The client makes all decisions, with `planRecovery`, and
 * sends three kinds of command:
 *
 * - 'inventory': list this node's replicas and peers.
 * - 'record': store which nodes are declared lost, so that they are rejected if they return.
 * - 'steps': rebuild ranges from this node's surviving replicas.
 */
export class RecoveryHandler {
  readonly #deps: RecoveryDeps
  /**
   * True while a command runs. Inventories are rejected meanwhile, because keys moving between replicas would appear
   * lost.
   */
  #isBusy = false
  /** The serialized inventory that a client is reading page by page. */
  #inventory: { readonly reader: number; readonly text: string } | null = null
  /** The meta index's revision at the last `maybeUpdateClockQuorum`. */
  #countedRevision = 0

  constructor(deps: RecoveryDeps) {
    this.#deps = deps
  }

  reply({ id, command }: RecoverRequest): Reply {
    const page = this.#isBusy
      ? failure('UNAVAILABLE', 'this node is busy with a recovery step')
      : this.#execute(command)
    return typeof page === 'string' ? { kind: 'recovering', id, version: NO_VERSION, page } : errorReply(id, page)
  }

  /**
   * Sends a newly connected peer the records of all past recoveries, which list the nodes declared lost. Even a node
   * that joined later must reject those nodes if they return.
   */
  peerUp(node: NodeId): void {
    for (const record of this.#deps.peerRegistry.records) this.#deps.send(node, { type: 'recovered', record })
  }

  saveRecord(record: RecoveryRecord, done = (): void => {}): void {
    const { peerRegistry, logger, nodes, send } = this.#deps
    const isKnown = peerRegistry.records.some(({ atMs }) => atMs === record.atMs)
    peerRegistry.saveRecovery(record, done)
    if (isKnown) return
    const lost = knownLostNodes(record.lost)
    logger.log('warn', 'recovering from a lost majority: acknowledged writes may be missing', {
      atMs: record.atMs,
      lost,
    })
    for (const node of nodes.others) send(node, { type: 'recovered', record })
    this.updateClockQuorum()
  }

  /**
   * Calls `updateClockQuorum` if replicas may have moved, or the cluster time is unknown. That call visits every
   * replica, so it is skipped otherwise.
   */
  maybeUpdateClockQuorum(): void {
    const { index, time } = this.#deps
    if (index.revision !== this.#countedRevision || time.clusterMs === null) this.updateClockQuorum()
    this.#countedRevision = index.revision
  }

  /**
   * The cluster time is estimated from the clocks of a majority of nodes. This tells `LogTime` how many nodes there are
   * to take a majority of. Nodes declared lost do not count, or the survivors could never learn the time.
   */
  updateClockQuorum(): void {
    const { replicas, nodes, peerRegistry, time } = this.#deps
    const lost = new Set(peerRegistry.peers.filter(({ isFenced }) => isFenced).map(({ node }) => node))
    const own = [...replicas.values()]
    const count = (ids: readonly NodeId[]) => ids.filter((node) => !lost.has(node)).length
    const counts = own.map(({ descriptor }) => count(voterNodes(descriptor)))
    // A node without voters assigns no versions, but still needs the cluster time for its handshake with clients.
    if (!own.some(({ id, raft }) => raft.configuration.voters.includes(id))) counts.push(count([...nodes.byId.keys()]))
    time.requireMajorityOf(counts.reduce((most, each) => Math.max(most, each), 1))
  }

  #execute(command: RecoveryCommand): string | ReplyError {
    if (command.kind === 'inventory') return this.#page(command)
    const { peerRegistry, self, wake } = this.#deps
    const reachable = [self, ...peerRegistry.peers.filter(({ isReachable }) => isReachable)].map(({ node }) => node)
    const alive =
      command.kind === 'record' ? command.record.lost.find(({ node }) => reachable.includes(node)) : undefined
    if (alive !== undefined)
      return failure('FAILED_PRECONDITION', `node ${alive.node} is not lost: it is reachable from node ${self.node}`)
    if (command.kind === 'steps' && peerRegistry.records.length === 0) {
      return failure('FAILED_PRECONDITION', 'received recovery steps before the recovery record')
    }
    this.#isBusy = true
    const done = (): void => {
      this.#isBusy = false
    }
    if (command.kind === 'record') this.saveRecord(command.record, done)
    else runRecoverySteps(this.#deps, command, done)
    wake()
    return ''
  }

  #page({ reader, offset }: RecoveryCommand & { kind: 'inventory' }): string | ReplyError {
    if (offset === 0) this.#inventory = { reader, text: JSON.stringify(this.#takeInventory()) }
    if (this.#inventory?.reader !== reader)
      return failure(
        'FAILED_PRECONDITION',
        "another recovery is reading this node's inventory: run only one recovery at a time",
      )
    const page = this.#inventory.text.slice(offset, offset + INVENTORY_PAGE_CHARACTERS)
    if (page.length < INVENTORY_PAGE_CHARACTERS) this.#inventory = null
    return page
  }

  #takeInventory(): NodeInventory {
    const { self, replicas, peerRegistry } = this.#deps
    return {
      node: self.node,
      replicas: [...replicas.values()].map((replica) => inventoryOf(replica, this.#deps)),
      peers: peerRegistry.peers,
      highest: highestIds(this.#deps),
      records: peerRegistry.durableRecords,
    }
  }
}
