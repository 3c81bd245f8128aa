/**
 * Breaks deadlocks between limits. For example, one run holds limit A and waits for B, while another holds B and waits
 * for A. `findDeadlock` searches for such a cycle in the stored state.
 */
import { messageOf } from '../../../model/entity/calls/outcome.js'
import { entityName } from '../../../model/entity/rows.js'
import { withEffects } from '../../../model/workflow/effects/effects.js'
import { failWaiters } from '../../../model/workflow/effects/permits.js'
import type { RunContext } from '../../../model/workflow/reducers/context.js'
import { neverGivesWay } from '../../../model/workflow/state/give-way.js'
import { WHOLE_RUN } from '../../../model/workflow/state/permit-index.js'
import { awaitedLimitsOf, heldLimitsOf, isWaiter, orderedPermitOf } from '../../../model/workflow/state/permit-state.js'
import type { RunEntityState, RunState } from '../../../model/workflow/state/run.js'
import { indexOf } from '../../../model/workflow/state/step-index.js'
import { coalesced, every } from '../../base/timing.js'
import type { Activation } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'
import { findDeadlock, type Wait } from './deadlock-search.js'

/** The exponential backoff between deadlock checks of one waiting run. Most waits are not deadlocks. */
const DELAY_MS = { min: 1_000, max: 300_000 }
/**
 * How often in a row a deadlock must be found before a run gives up. A search does not read a snapshot, so it can see a
 * cycle that never existed. The *victim*, the run whose name sorts last, gives up first, so the others usually need
 * not.
 */
const SIGHTINGS = { victim: 2, others: 5 }
const WAITS_SHOWN = 4

/** The schedule of the checks of one waiting run. */
interface Watch {
  dueMs: number
  delayMs: number
  sightings: number
}

/** Watches the runs of a shard that wait for one limit while they hold another, and fails a wait that cannot end. */
export class DeadlockDetector {
  readonly #shard: Shard
  readonly #watches = new Map<string, Watch>()
  readonly #pass = coalesced(() => this.#checkDueRuns())
  #stopTimer: (() => void) | null = null

  constructor(shard: Shard) {
    this.#shard = shard
  }

  onChange({ key }: Activation, run: RunState): void {
    if (!hasNestedWait(run)) return void this.#watches.delete(key.id)
    if (this.#watches.has(key.id)) return
    const { clock, limits } = this.#shard.host.ports
    if (limits.exceeds('deadlockWatchesMax', this.#watches.size + 1)) this.#dropOldestWatch()
    this.#watches.set(key.id, { dueMs: clock.monotonicMs() + DELAY_MS.min, delayMs: DELAY_MS.min, sightings: 0 })
    this.#stopTimer ??= every(clock, DELAY_MS.min, () => void this.#pass().catch(this.#shard.end))
  }

  stop(): void {
    this.#stopTimer?.()
    this.#stopTimer = null
    this.#watches.clear()
  }

  /** A cycle is closed by its latest wait, whose check finds it. So the oldest watch is the least likely to be needed. */
  #dropOldestWatch(): void {
    const watches = [...this.#watches]
    const [id] = watches.find(([, { sightings }]) => sightings === 0) ?? watches[0]!
    this.#watches.delete(id)
  }

  async #checkDueRuns(): Promise<void> {
    if (this.#watches.size === 0) return this.stop()
    const { clock } = this.#shard.host.ports
    for (const [id, watch] of this.#watches) {
      if (watch.dueMs > clock.monotonicMs()) continue
      await this.#check(id, watch)
      watch.delayMs = watch.sightings > 0 ? DELAY_MS.min : Math.min(2 * watch.delayMs, DELAY_MS.max)
      watch.dueMs = clock.monotonicMs() + watch.delayMs
    }
  }

  async #check(id: string, watch: Watch): Promise<void> {
    const { key, machine } = await this.#shard.load(id)
    const run = (machine?.state as RunEntityState | undefined)?.run
    const name = entityName(key)
    for (const limit of run !== undefined && hasNestedWait(run) ? awaitedLimitsOf(run) : []) {
      const waits = await this.#search({ run: name, limit })
      if (waits === null) continue
      watch.sightings++
      const isVictim = waits.every((wait) => wait.run <= name)
      if (watch.sightings < (isVictim ? SIGHTINGS.victim : SIGHTINGS.others)) return
      const activation = await this.#shard.load(id)
      if (this.#watches.get(id) !== watch) return
      activation.transition((ctx: RunContext) => withEffects(ctx, () => failWaiters(ctx, limit, failureOf(waits))))
      break
    }
    watch.sightings = 0
  }

  async #search(wait: Wait): Promise<Wait[] | null> {
    const { ports, router } = this.#shard.host
    const { app, entityTypes } = router.directory
    try {
      return await this.#shard.fetch(() => findDeadlock({ db: ports.db, app, entityTypes }, wait))
    } catch (error) {
      ports.logger.log('debug', `the search for a deadlock of ${wait.run} will be repeated: ${messageOf(error)}`)
      return null
    }
  }
}

/**
 * Whether a run waits for a limit while it, or one of its ancestors, holds another. Only such a run needs watching: the
 * limits of a single step or run are kept only in a fixed order, and so cannot form a cycle by themselves.
 */
function hasNestedWait(run: RunState): boolean {
  if (!run.permits?.length) return false
  // A run that waits for a limit of its own has not started, so only its ancestors' limits count. So does an ordered
  // limit, because runs from before it became ordered may acquire it after the limit that this run waits for. Such an
  // earlier run is watched too, because it may close the cycle after a takeover has ended the watch of the other.
  if (isWaiter(run, WHOLE_RUN))
    return (
      run.ancestorLimits !== undefined || orderedPermitOf(run)?.grant !== undefined || neverGivesWay(run, WHOLE_RUN)
    )
  return heldLimitsOf(run).length > 0 && indexOf(run).size('waitingForPermit') > 0
}

function failureOf(waits: readonly Wait[]) {
  const cycle = waits.slice(0, WAITS_SHOWN).map(({ run, limit }) => `${run} waits for ${limit}`)
  const advice = 'cancel one of these runs, and nest limits in the same order everywhere'
  const message = `runs hold the limits that the others need: ${cycle.join(', ')}; ${advice}`
  return { name: 'Error', code: 'LIMIT_DEADLOCK', message }
}
