import type { Step } from '../../../model/entity/machine.js'
import type { EntityKey, PendingMessage, RowWrite } from '../../../model/entity/rows.js'
import {
  changedSettings,
  type LimiterContext,
  type LimiterDefinition,
  needsRefill,
  refill,
  release,
  withEffects,
} from '../../../model/limit/limiter.js'
import { type Position, parsePermitName } from '../../../model/limit/protocol.js'
import type { Waiter } from '../../../model/limit/queue.js'
import type { LimiterState } from '../../../model/limit/state.js'
import type { Failure } from '../../base/messages.js'
import type { Activation, ShardDriver } from '../../owner/activation.js'
import { allEntities } from '../../owner/log-cleaner.js'
import type { Shard } from '../../owner/shard.js'
import { overflowOf } from '../../storage/inspect/limits.js'
import { isOutdatedRun } from '../runs/outdated-runs.js'

/**
 * Does the reads that the limiters of one shard need: it moves waiters from their rows to the front of the queue, and
 * applies the numbers of a new deploy to limiters that nobody calls. It also frees the permits of outdated runs.
 */
export class LimiterDriver implements ShardDriver {
  readonly #shard: Shard
  readonly #definition: LimiterDefinition
  /** For each limiter whose rows are being read, the changes to them that the read may miss. */
  readonly #refills = new Map<string, RowWrite[]>()
  /** The holders that each limiter had when it was loaded. Their runs are read only once somebody has to wait. */
  readonly #uncheckedHolders = new WeakMap<Activation, readonly string[]>()

  constructor(shard: Shard) {
    this.#shard = shard
    this.#definition = shard.definition as LimiterDefinition
  }

  start(): void {
    const hasLimiters = this.#shard.fence.summary.lastCommitAt > 0
    if (hasLimiters && this.#definition.hostedLimits.size > 0) this.#applySettings().catch(this.#shard.end)
  }

  stop(): void {}

  onChange(activation: Activation, step: Step | 'loaded'): void {
    if (step !== 'loaded') this.#refills.get(activation.key.id)?.push(...step.rows)
    this.#maybeRefill(activation)
    if (step === 'loaded') this.#uncheckedHolders.set(activation, [...stateOf(activation).holders.keys()])
    const holders = this.#uncheckedHolders.get(activation)
    if (holders === undefined || stateOf(activation).queue.front.length === 0) return
    this.#uncheckedHolders.delete(activation)
    this.#releaseOutdated(activation.key, holders).catch(this.#shard.end)
  }

  onUndelivered({ key }: Activation, grant: PendingMessage, { code }: Failure): void {
    if (code === 'SUSPENDED') this.#declineIfOutdated(key, grant).catch(this.#shard.end)
  }

  async #releaseOutdated({ id }: EntityKey, holders: readonly string[]): Promise<void> {
    for (const name of holders) {
      if (!(await isOutdatedRun(this.#shard, parsePermitName(name)))) continue
      this.#step(await this.#shard.load(id), (ctx) => release(ctx, name, {}))
    }
  }

  async #declineIfOutdated({ id }: EntityKey, grant: PendingMessage): Promise<void> {
    if (!(await isOutdatedRun(this.#shard, { workflow: grant.type, id: grant.to }))) return
    const activation = await this.#shard.load(id)
    activation.settleMessage(grant, { reply: false })
  }

  async #applySettings(): Promise<void> {
    for await (const activation of allEntities(this.#shard)) {
      const { key, machine } = activation
      if (machine?.exists && changedSettings(this.#definition, key.id, machine.state as LimiterState) !== null)
        this.#step(activation, () => {})
    }
  }

  #maybeRefill(activation: Activation): void {
    const { key } = activation
    const state = stateOf(activation)
    if (this.#refills.has(key.id) || !needsRefill(state, this.#shard.host.ports.limits)) return
    const changes: RowWrite[] = []
    this.#refills.set(key.id, changes)
    this.#refill(key, state.queue.overflowFrom!, changes).catch(this.#shard.end)
  }

  async #refill(key: EntityKey, from: Position, changes: readonly RowWrite[]): Promise<void> {
    const shard = this.#shard
    const { db, limits } = shard.host.ports
    // The waiter after the page tells where the remaining rows start.
    const count = limits.inlineWaitersMax + 1
    await shard.commits.flushed()
    const read = await shard.fetch(async () => {
      const waiters: Waiter[] = []
      for await (const waiter of overflowOf(db, key, { from, count })) waiters.push(waiter)
      return waiters
    })
    const activation = await shard.load(key.id)
    this.#refills.delete(key.id)
    const page = { waiters: read, next: read.length === count ? read.at(-1)!.position : null }
    this.#step(activation, (ctx) => refill(ctx, page, changes, limits))
  }

  #step(activation: Activation, action: (ctx: LimiterContext) => void): void {
    const { limits } = this.#shard.host.ports
    activation.step((ctx: LimiterContext) => withEffects(ctx, this.#definition, limits, () => action(ctx)))
  }
}

function stateOf(activation: Activation): LimiterState {
  return activation.runUserCode(() => activation.machine!.state as LimiterState)
}
