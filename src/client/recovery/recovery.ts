import { HoldfastError } from '../../common/base/errors.js'
import type { NodeId } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import type { NodeInventory, PossibleLoss, RecoveryCommand, RecoveryRecord } from '../../common/base/recovery.js'
import { INVENTORY_PAGE_CHARACTERS, knownLostNodes } from '../../common/base/recovery.js'
import { coversLosses, mergeLosses } from '../../common/range/recovery/losses.js'
import { planRecovery, type RecoveryPassPlan } from '../../common/range/recovery/plan.js'
import { createRecoveryRecord, recoveryRecordsIn } from '../../common/range/recovery/record.js'
import { boundToJson } from '../data/key-json.js'
import type { ClusterStatus } from '../status.js'
import type { MissingWrites, RecoveryPlan, RecoveryReport } from './types.js'

/** The pause between two polls of the cluster (see `#stableView`). */
const SETTLE_MS = 500
/** A recovery is aborted after this long without progress. */
const STALLED_MS = 60_000
/**
 * How many recovery steps a node is sent at a time. This many fit into one message even with the longest keys, and do
 * not overflow the queue in which the node waits for new range ids.
 */
const STEPS_PER_COMMAND = 64

export type FinishedRecovery = Pick<RecoveryRecord, 'atMs' | 'losses'>

export interface RecoveryCoordinatorDeps {
  readonly clock: Clock
  status(): Promise<ClusterStatus>
  send(node: NodeId, command: RecoveryCommand): Promise<string>
}

/** The result of one poll of the cluster, and the plan computed from it. */
interface RecoveryView {
  readonly inventories: readonly NodeInventory[]
  /** The nodes that do not answer. */
  readonly unreachable: readonly NodeId[]
  /** The unreachable nodes that some survivor would still accept, because no recovery has fenced them off there. */
  readonly unfenced: readonly NodeId[]
  readonly plan: RecoveryPassPlan
}

/**
 * Coordinates loss-of-quorum recovery from the client (decision 0038). It repeatedly collects each surviving node's
 * inventory (a report on its replicas and peers), computes a plan and has the nodes execute it, until every range has a
 * quorum.
 */
export class RecoveryCoordinator {
  readonly #deps: RecoveryCoordinatorDeps

  constructor(deps: RecoveryCoordinatorDeps) {
    this.#deps = deps
  }

  async history(): Promise<RecoveryReport[]> {
    const { inventories } = await this.#collectInventories()
    return recoveryRecordsIn(inventories).map(({ atMs, lost, losses }) => {
      return { timestamp: atMs, lost: knownLostNodes(lost), missing: losses.map(missingOf) }
    })
  }

  async plan(): Promise<RecoveryPlan> {
    return publicPlan(await this.#stableView(null))
  }

  /**
   * Whether every range has a majority among the nodes that answer. Unlike `plan`, it does not wait for leaders, or for a
   * node that has just stopped to fall silent. A loss counts only if a second poll shows one too (see `#stableView`).
   */
  async hasMajorities(): Promise<boolean> {
    const first = await this.#readView()
    if (first.plan.losses.length === 0) return true
    await this.#settle()
    const second = await this.#readView()
    return second.plan.losses.length === 0
  }

  /**
   * Runs the recovery. Before any step, every survivor must persist a recovery record, which lists the writes that may
   * be lost and fences off the lost nodes, so that the survivors reject them. Even if the recovery is then interrupted,
   * the data loss is documented, and a returning node cannot revive a range that is being replaced.
   */
  async apply(
    lost: readonly NodeId[],
    pauseApps: (recovery: FinishedRecovery) => Promise<void>,
  ): Promise<RecoveryPlan> {
    const { clock, send } = this.#deps
    const first = await this.#stableView(lost)
    if (first.plan.losses.length === 0) {
      // An earlier call may have been interrupted between its last step and pausing the apps.
      const [latest] = recoveryRecordsIn(first.inventories).toSorted((a, b) => b.atMs - a.atMs)
      if (latest !== undefined) await pauseApps(latest)
      throw new HoldfastError(
        'FAILED_PRECONDITION',
        'there is nothing to recover: every range has a majority of its replicas',
      )
    }
    let record: RecoveryRecord | null = null
    let worst = first.plan.losses
    let progress = { fingerprint: '', atMs: 0 }
    for (let now = first; now.plan.losses.length > 0; now = await this.#stableView(lost)) {
      const { inventories, unreachable, plan } = now
      if (progress.fingerprint !== fingerprintOf(now))
        progress = { fingerprint: fingerprintOf(now), atMs: clock.monotonicMs() }
      if (clock.monotonicMs() - progress.atMs > STALLED_MS) throw stalledError(plan)
      // The loss can grow between passes, if a replica that is being recovered from loses its state. Report the worst
      // case.
      worst = mergeLosses(worst, plan.losses)
      if (record === null || !coversLosses(record.losses, plan.losses)) {
        record = createRecoveryRecord(inventories, { nowMs: clock.wallMs(), lost: unreachable, losses: plan.losses })
      }
      const { atMs } = record
      const lacking = inventories.filter(({ records }) => !records.some((each) => each.atMs === atMs))
      for (const { node } of lacking) await send(node, { kind: 'record', record })
      // Steps run only in a pass whose inventories show that every survivor has the record.
      if (lacking.length === 0) await Promise.all(inventories.map(({ node }) => this.#executeSteps(node, plan)))
    }
    await pauseApps({ atMs: Number.POSITIVE_INFINITY, losses: worst })
    return publicPlan({ ...first, plan: { ...first.plan, losses: worst } })
  }

  async #executeSteps(node: NodeId, { steps, next }: RecoveryPassPlan): Promise<void> {
    const own = steps.filter((each) => each.node === node).map(({ step }) => step)
    while (own.length > 0) await this.#deps.send(node, { kind: 'steps', steps: own.splice(0, STEPS_PER_COMMAND), next })
  }

  /**
   * Polls the cluster until the result can be trusted. Nodes report at slightly different times, so a healthy range
   * that splits or moves may seem to lack replicas, and a healthy node may miss a poll. A loss or an error therefore
   * counts only if two consecutive polls show the same one. A plan without losses is returned once every range is
   * serving.
   *
   * `lost` lists the nodes that the operator declared lost. Null stands for all unreachable nodes.
   */
  async #stableView(lost: readonly NodeId[] | null): Promise<RecoveryView> {
    const { clock } = this.#deps
    const untilMs = clock.monotonicMs() + STALLED_MS
    for (let before = ''; ;) {
      const view = await this.#readView()
      const rejection = checkLostNodes(view, lost ?? view.unreachable)
      if (rejection?.message === before) throw rejection
      const { losses, awaited } = view.plan
      const isStable = losses.length > 0 ? fingerprintOf(view) === before : awaited.length === 0
      if (isStable && rejection === null) return view
      if (clock.monotonicMs() > untilMs) throw rejection ?? stalledError(view.plan)
      before = rejection?.message ?? fingerprintOf(view)
      await this.#settle()
    }
  }

  #settle(): Promise<void> {
    return new Promise((resolve) => this.#deps.clock.setTimer(SETTLE_MS, resolve))
  }

  async #readView(): Promise<RecoveryView> {
    const { inventories, unreachable } = await this.#collectInventories()
    const isFenced = (node: NodeId) =>
      inventories.every(({ peers }) => peers.some((each) => each.node === node && each.isFenced))
    return {
      inventories,
      unreachable,
      unfenced: unreachable.filter((node) => !isFenced(node)),
      plan: planRecovery(inventories),
    }
  }

  async #collectInventories(): Promise<Pick<RecoveryView, 'inventories' | 'unreachable'>> {
    const { nodes } = await this.#deps.status()
    const idsOf = (up: boolean) => nodes.filter((node) => node.up === up).map(({ id }) => id as NodeId)
    return {
      inventories: await Promise.all(idsOf(true).map((node) => this.#fetchInventory(node))),
      unreachable: idsOf(false),
    }
  }

  async #fetchInventory(node: NodeId): Promise<NodeInventory> {
    // The inventory is JSON text that arrives in pages. `reader` tells the node which requests belong together.
    const reader = Math.floor(this.#deps.clock.monotonicMs() * 1_000)
    for (let text = ''; ;) {
      const page = await this.#deps.send(node, { kind: 'inventory', reader, offset: text.length })
      text += page
      if (page.length < INVENTORY_PAGE_CHARACTERS) return JSON.parse(text) as NodeInventory
    }
  }
}

/**
 * Returns an error if the nodes declared `lost` do not match what the client and the survivors observe, or else null.
 */
function checkLostNodes(
  { inventories, unreachable, unfenced }: RecoveryView,
  lost: readonly NodeId[],
): HoldfastError | null {
  const answers = (node: NodeId) => inventories.some((inventory) => inventory.node === node)
  const rejection = (reason: string) => new HoldfastError('FAILED_PRECONDITION', reason)
  for (const node of lost.filter((each) => !unreachable.includes(each))) {
    if (answers(node)) return rejection(`node ${node} is not lost: it answers`)
    const expected = `expected nodes that do not answer: ${unreachable.join(', ') || 'there are none'}`
    return new HoldfastError('NOT_FOUND', `lost: the cluster has no node ${node}, or it has left; ${expected}`)
  }
  const missing = unfenced.find((node) => !lost.includes(node))
  if (missing !== undefined) {
    const reason = `node ${missing} does not answer, and may have newer data than the others`
    return new HoldfastError(
      'UNAVAILABLE',
      `${reason}: start it and repeat this, or name it as lost (without an answer: ${unfenced.join(', ')})`,
    )
  }
  for (const inventory of inventories) {
    for (const { node, isReachable, isFenced } of inventory.peers) {
      if (isReachable && !answers(node))
        return rejection(`node ${node} is not lost: node ${inventory.node} has just received a message from it`)
      if (isFenced && answers(node)) return rejection(`node ${node} was declared lost, but is running: stop it`)
    }
  }
  return null
}

/** Summarizes a view, to detect whether anything has changed between two polls. */
function fingerprintOf({ unreachable, plan }: RecoveryView): string {
  return JSON.stringify([unreachable, plan.steps, plan.losses.map(({ span, after }) => [span, after])])
}

function stalledError({ awaited, steps }: RecoveryPassPlan): HoldfastError {
  const reason =
    awaited.length > 0
      ? `range ${awaited[0]} has a majority, but no leader or a replica that lags: check that the nodes reach each other`
      : `check the log and the disk of node ${steps[0]?.node}`
  return new HoldfastError(
    'DEADLINE_EXCEEDED',
    `the recovery has made no progress for ${STALLED_MS} ms; ${reason}, then repeat it`,
  )
}

function publicPlan({ unreachable, plan }: RecoveryView): RecoveryPlan {
  const spans = plan.losses.map(({ source, ...loss }) => ({
    ...missingOf(loss),
    source: source && { range: source.descriptor.range, node: source.node, isCorrupt: source.state !== 'intact' },
  }))
  return { lost: unreachable, spans }
}

function missingOf({ span, after }: PossibleLoss): MissingWrites {
  return { start: boundToJson(span.start), end: boundToJson(span.end), after }
}
