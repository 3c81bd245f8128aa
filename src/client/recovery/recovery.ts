import { HoldfastError } from '../../common/base/errors.js'
import type { NodeId } from '../../common/base/ids.js'
import type { Clock } from '../../common/base/ports.js'
import type { PossibleLoss, NodeInventory, RecoveryCommand, RecoveryRecord } from '../../common/base/recovery.js'
import { knownLostNodes, INVENTORY_PAGE_CHARACTERS } from '../../common/base/recovery.js'
import { covers, worstOf } from '../../common/range/recovery/losses.js'
import { type Plan, planRecovery } from '../../common/range/recovery/plan.js'
import { recordOf, recordsIn } from '../../common/range/recovery/record.js'
import { boundToJson } from '../data/key-json.js'
import type { ClusterStatus } from '../status.js'
import type { MissingWrites, RecoveryPlan, RecoveryReport } from './types.js'

/** Between two surveys that must lead to the same plan. */
const SETTLE_MS = 500
/** A recovery is given up after this long without a new plan that holds. */
const STALLED_MS = 60_000
/** They fit into a message with the longest keys, and into a node's queue for range ids. */
const STEPS_PER_ORDER = 64

export interface RecoveryPorts {
  readonly clock: Clock
  status(): Promise<ClusterStatus>
  order(node: NodeId, order: RecoveryCommand): Promise<string>
}

interface Picture {
  readonly surveys: readonly NodeInventory[]
  /** The nodes that do not answer. */
  readonly silent: readonly NodeId[]
  /** Those of them that an earlier recovery has not given up. */
  readonly unnamed: readonly NodeId[]
  readonly plan: Plan
}

/** Drives the recovery from a lost majority: surveys, plans and orders, until nothing is left (decision 0038). */
export class Recovery {
  readonly #ports: RecoveryPorts

  constructor(ports: RecoveryPorts) {
    this.#ports = ports
  }

  async history(): Promise<RecoveryReport[]> {
    const { surveys } = await this.#survey()
    return recordsIn(surveys).map(({ atMs, lost, losses }) => {
      return { timestamp: atMs, lost: knownLostNodes(lost), missing: losses.map(missingOf) }
    })
  }

  async plan(): Promise<RecoveryPlan> {
    return publicPlan(await this.#settled(null))
  }

  /**
   * No step is ordered before every survivor has a record on disk that covers it. So however this ends, what may be
   * missing is written down, and no lost node can complete a majority of a range that is being replaced.
   */
  async apply(lost: readonly NodeId[]): Promise<RecoveryPlan> {
    const { clock, order } = this.#ports
    const first = await this.#settled(lost)
    if (first.plan.losses.length === 0) {
      throw new HoldfastError(
        'PERMISSION_DENIED',
        'there is nothing to recover: every range has a majority of its replicas',
      )
    }
    let record: RecoveryRecord | null = null
    let worst = first.plan.losses
    let progress = { outline: '', atMs: 0 }
    for (let now = first; now.plan.losses.length > 0; now = await this.#settled(lost)) {
      const { surveys, silent, plan } = now
      if (progress.outline !== outlineOf(now)) progress = { outline: outlineOf(now), atMs: clock.monotonicMs() }
      if (clock.monotonicMs() - progress.atMs > STALLED_MS) throw stalled(plan)
      // A source may lose its state meanwhile: then older writes are missing, too.
      worst = worstOf(worst, plan.losses)
      if (record === null || !covers(record.losses, plan.losses)) {
        record = recordOf(surveys, { nowMs: clock.wallMs(), lost: silent, losses: plan.losses })
      }
      const { atMs } = record
      const lacking = surveys.filter(({ records }) => !records.some((each) => each.atMs === atMs))
      for (const { node } of lacking) await order(node, { kind: 'record', record })
      if (lacking.length === 0) await Promise.all(surveys.map(({ node }) => this.#carryOut(node, plan)))
    }
    return publicPlan({ ...first, plan: { ...first.plan, losses: worst } })
  }

  async #carryOut(node: NodeId, { steps, next }: Plan): Promise<void> {
    const own = steps.filter((each) => each.node === node).map(({ step }) => step)
    while (own.length > 0) await this.#ports.order(node, { kind: 'steps', steps: own.splice(0, STEPS_PER_ORDER), next })
  }

  /**
   * The nodes are surveyed at different moments, so a healthy range that splits or moves may seem to lack replicas, but
   * not twice in the same way. Likewise a node may miss one survey. A plan without losses is returned only once every
   * range serves.
   */
  async #settled(lost: readonly NodeId[] | null): Promise<Picture> {
    const { clock } = this.#ports
    const untilMs = clock.monotonicMs() + STALLED_MS
    for (let before = ''; ; ) {
      const picture = await this.#picture()
      const refusal = refusalOf(picture, lost ?? picture.silent)
      if (refusal?.message === before) throw refusal
      const { losses, awaited } = picture.plan
      const isSettled = losses.length > 0 ? outlineOf(picture) === before : awaited.length === 0
      if (isSettled && refusal === null) return picture
      if (clock.monotonicMs() > untilMs) throw refusal ?? stalled(picture.plan)
      before = refusal?.message ?? outlineOf(picture)
      await new Promise<void>((resolve) => clock.setTimer(SETTLE_MS, resolve))
    }
  }

  async #picture(): Promise<Picture> {
    const { surveys, silent } = await this.#survey()
    const isOut = (node: NodeId) =>
      surveys.every(({ peers }) => peers.some((each) => each.node === node && each.isFenced))
    return { surveys, silent, unnamed: silent.filter((node) => !isOut(node)), plan: planRecovery(surveys) }
  }

  async #survey(): Promise<Pick<Picture, 'surveys' | 'silent'>> {
    const { nodes } = await this.#ports.status()
    const idsOf = (up: boolean) => nodes.filter((node) => node.up === up).map(({ id }) => id as NodeId)
    return { surveys: await Promise.all(idsOf(true).map((node) => this.#surveyOf(node))), silent: idsOf(false) }
  }

  async #surveyOf(node: NodeId): Promise<NodeInventory> {
    const reader = Math.floor(this.#ports.clock.monotonicMs() * 1_000)
    for (let text = ''; ; ) {
      const page = await this.#ports.order(node, { kind: 'inventory', reader, offset: text.length })
      text += page
      if (page.length < INVENTORY_PAGE_CHARACTERS) return JSON.parse(text) as NodeInventory
    }
  }
}

function refusalOf({ surveys, silent, unnamed }: Picture, lost: readonly NodeId[]): HoldfastError | null {
  const answers = (node: NodeId) => surveys.some((survey) => survey.node === node)
  const refusal = (why: string) => new HoldfastError('PERMISSION_DENIED', why)
  for (const node of lost.filter((each) => !silent.includes(each))) {
    if (answers(node)) return refusal(`node ${node} is not lost: it answers`)
    const expected = `expected nodes that do not answer: ${silent.join(', ') || 'there are none'}`
    return new HoldfastError('INVALID_ARGUMENT', `lost: the cluster has no node ${node}, or it has left; ${expected}`)
  }
  const missing = unnamed.find((node) => !lost.includes(node))
  if (missing !== undefined) {
    const why = `node ${missing} does not answer, and may have newer data than the others`
    return new HoldfastError(
      'UNAVAILABLE',
      `${why}: start it and repeat this, or name it as lost (without an answer: ${unnamed.join(', ')})`,
    )
  }
  for (const survey of surveys) {
    for (const { node, isReachable, isFenced } of survey.peers) {
      if (isReachable && !answers(node)) return refusal(`node ${node} is not lost: node ${survey.node} has just heard it`)
      if (isFenced && answers(node)) return refusal(`node ${node} was given up as lost, but runs: stop it`)
    }
  }
  return null
}

function outlineOf({ silent, plan }: Picture): string {
  return JSON.stringify([silent, plan.steps, plan.losses.map(({ span, after }) => [span, after])])
}

function stalled({ awaited, steps }: Plan): HoldfastError {
  const why =
    awaited.length > 0
      ? `range ${awaited[0]} has a majority, but no leader or a replica that lags: check that the nodes reach each other`
      : `check the log and the disk of node ${steps[0]?.node}`
  return new HoldfastError('DEADLINE_EXCEEDED', `the recovery has made no progress for ${STALLED_MS} ms; ${why}, then repeat it`)
}

function publicPlan({ silent, plan }: Picture): RecoveryPlan {
  const spans = plan.losses.map(({ source, ...loss }) => ({
    ...missingOf(loss),
    source: source && { range: source.descriptor.range, node: source.node, isCorrupt: source.state !== 'intact' },
  }))
  return { lost: silent, spans }
}

function missingOf({ span, after }: PossibleLoss): MissingWrites {
  return { start: boundToJson(span.start), end: boundToJson(span.end), after }
}
