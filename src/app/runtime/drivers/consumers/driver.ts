import { onAbort } from '../../../../common/base/abort.js'
import { backoffMs } from '../../../../common/base/backoff.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { FORMAT_OF_0_9 } from '../../../../common/base/library.js'
import type { ConsumerDefinition } from '../../../model/consumer/consumer.js'
import {
  adviceOnGap,
  type CommitId,
  type PartitionContext,
  type PartitionState,
  partitionId,
} from '../../../model/consumer/partition.js'
import { messageOf } from '../../../model/entity/calls/outcome.js'
import type { EntityMachine, Transition } from '../../../model/entity/machine.js'
import { type EntityTypeRow, keys, type RowWrite } from '../../../model/entity/rows.js'
import { rethrowExpiredScan } from '../../base/log.js'
import type { AppPorts } from '../../base/ports.js'
import { retryTransient } from '../../base/timing.js'
import type { Activation } from '../../owner/activation.js'
import type { ShardDriver } from '../../owner/driver.js'
import { FencedError } from '../../owner/fence.js'
import type { Shard } from '../../owner/shard.js'
import { CommitBuffer } from '../../storage/consumers/commit-buffer.js'
import type { EncodedCommit, SourceItem } from '../../storage/consumers/items.js'
import { readOrigin, SourceReader } from '../../storage/consumers/source.js'
import { CrashGuard } from './crash-guard.js'
import { deadLetterDeletions, deadLetterRows, readDeadLetters } from './dead-letters.js'
import { BatchEffects, COMMIT_MAX, runHandler } from './effects.js'
import { maybeStoreIdleCursor, withIdleCursor } from './idle-cursor.js'

const BATCH_BACKOFF = { initialMs: 200, maxMs: 10_000 }
const DEAD_LETTER_BACKOFF = { initialMs: 1_000, maxMs: 60_000 }
const REGISTRATION_POLL_MS = 5_000
/** How long a partition retries dead letters before it returns to new commits. */
const DEAD_LETTER_TIME_SLICE_MS = 1_000

/**
 * Runs one partition of a consumer on the host that owns it. The partition is itself an entity, whose state has the
 * offset.
 *
 * The driver passes one batch at a time to the handler. It commits the handler's effects together with the new offset,
 * before it starts the next batch. A commit that keeps failing is dead-lettered: it is copied aside, so that the
 * partition can go on, and is retried between batches. At commits that were deleted unread, the partition stops until an
 * operator acknowledges the loss.
 */
export class PartitionDriver implements ShardDriver<Activation> {
  /** The driver waits for full receivers by itself (see `#commit`), so the owner's backpressure leaves it alone. */
  readonly pacesMessages = true
  readonly #shard: Shard
  readonly #ports: AppPorts
  readonly #definition: ConsumerDefinition
  readonly #id: string
  readonly #crashGuard: CrashGuard
  readonly #stop = new AbortController()
  /**
   * When dead letters are retried next, in monotonic time. A *round* retries each entity that has dead letters once,
   * and `remaining` lists those that the current round has yet to retry. The backoff grows with the number of `rounds`.
   */
  #retry: { atMs: number; rounds: number; remaining?: string[] } = { atMs: Number.NEGATIVE_INFINITY, rounds: 0 }
  /** Ends the current `#waitUntil`, if there is one. */
  #wake = () => {}
  /** The partition's latest revision known to this driver. */
  #revision: number | null = null

  constructor(shard: Shard) {
    this.#shard = shard
    this.#ports = shard.host.ports
    this.#definition = shard.definition as ConsumerDefinition
    this.#id = partitionId(shard.key.number, shard.definition.shards)
    this.#crashGuard = new CrashGuard(shard, {
      state: () => this.#state(),
      commit: (record) => this.#commit(new BatchEffects(), [], record),
      wait: (ms) => this.#waitUntil(this.#nowMs() + ms),
    })
  }

  start(): void {
    if (this.#shard.isPaused) return
    retryTransient(
      this.#ports,
      () => !this.#stop.signal.aborted,
      () => this.#run().catch(rethrowExpiredScan),
    ).catch(this.#shard.end)
  }

  stop(): void {
    this.#stop.abort(new HoldfastError('CANCELLED', 'this host no longer owns the consumer partition'))
    this.#wake()
  }

  /** Keeps the partition in memory. The driver reads its state in every period, and each load would be a scan. */
  sweep(): void {
    this.#shard.activations.get(this.#id)?.markUsed()
  }

  onChange({ machine, committed }: Activation, transition: Transition | 'loaded'): void {
    // The partition was evicted from memory and has a newer revision now, so another host must have taken it over.
    if (transition === 'loaded' && committed > (this.#revision ?? committed)) throw new FencedError(undefined)
    this.#revision = machine!.revision
    // A call is an operator's command, such as `retry` or `skip`, so the dead letters are retried at once.
    if (transition !== 'loaded' && transition.commit.cause.kind === 'call')
      this.#retry = { atMs: this.#nowMs(), rounds: 0 }
    this.#wake()
  }

  /**
   * The main loop. If reading the source fails, `start` runs it again from the committed offset. Any other error
   * releases the shard.
   */
  async #run(): Promise<void> {
    const shard = this.#shard
    await this.#waitUntilRegistered()
    // A new partition starts at its origin, which was stored when the consumer was created.
    if ((await this.#state()).offset === null) {
      const key = keys.origin(shard.key, this.#definition.source.type, this.#definition.shards)
      const origin = await shard.fetch(() => readOrigin(this.#ports.db, key))
      await this.#commit(new BatchEffects(), [], (ctx) =>
        ctx.emit('advanced', { ...origin, deadLetters: [], missed: 0 }),
      )
    }
    let isStopped = (await this.#state()).isStopped === true
    for (;;) {
      if (isStopped) await this.#waitForAcknowledgement()
      await this.#consumeUpToGap({ isLossAccepted: isStopped })
      isStopped = true
    }
  }

  /** Dead letters lie before the gap, so they are retried meanwhile. */
  async #waitForAcknowledgement(): Promise<void> {
    for (;;) {
      await this.#maybeRetryDeadLetters()
      if (!(await this.#state()).isStopped) return
      await this.#waitUntil(this.#retry.atMs)
    }
  }

  /** Reads the source from the committed offset, and handles its commits until the partition stops at a gap. */
  async #consumeUpToGap(options: { isLossAccepted: boolean }): Promise<void> {
    const offset = await withIdleCursor(this.#shard, (await this.#state()).offset!)
    const source = new SourceReader(this.#ports, this.#definition, this.#shard.key, offset, options)
    const reading = new AbortController()
    const unsubscribe = onAbort(this.#stop.signal, () => reading.abort(this.#stop.signal.reason))
    try {
      this.#stop.signal.throwIfAborted()
      const batches = new CommitBuffer(this.#ports, this.#definition, source.read(reading.signal), () => this.#wake())
      for (;;) {
        await this.#maybeRetryDeadLetters()
        if (batches.dueMs > this.#nowMs()) {
          await this.#waitUntil(Math.min(batches.dueMs, this.#retry.atMs))
          continue
        }
        const items = batches.take()
        const gap = items.at(-1)!.missed === undefined ? undefined : items.pop()
        if (items.length > 0) await this.#consume(items, this.#definition.maxAttempts)
        await this.#crashGuard.onBatchConsumed()
        if (gap !== undefined && (await this.#maybeStopAt(gap))) return
      }
    } finally {
      unsubscribe()
      reading.abort(new HoldfastError('CANCELLED', 'the consumer partition has stopped reading'))
    }
  }

  /** Records missed commits. Until the app's upgrade is finalized, the partition goes on, as hosts of 0.8.0 do. */
  async #maybeStopAt({ positions = [], missed = 0 }: SourceItem): Promise<boolean> {
    const isStopped = this.#shard.host.router.directory.format >= FORMAT_OF_0_9
    await this.#commit(new BatchEffects(), [], (ctx) => {
      const offset = { watchCursor: ctx.state.offset!.watchCursor, positions: Object.fromEntries(positions) }
      ctx.emit('advanced', { ...offset, deadLetters: [], missed, ...(isStopped && { isStopped }) })
    })
    const { type, source } = this.#definition
    const what = `consumer ${type} missed ${missed} commits of ${source.type}, which were deleted before it read them`
    const effect = isStopped ? ', and has stopped' : ''
    this.#ports.logger.log('error', `${what}${effect}; ${adviceOnGap(this.#shard.key.app, type)}`)
    return isStopped
  }

  /**
   * If the consumer has been deleted, waits until it is registered again, which a host does when it starts. One check
   * at the start is enough: a deletion removes the registration and then takes the shard away, which stops this driver.
   */
  async #waitUntilRegistered(): Promise<void> {
    const { type, shards, source } = this.#definition
    const key = keys.entityTypes(this.#shard.key.app, type)
    for (let checks = 0; ; checks++) {
      const row = await this.#shard.fetch(() => this.#ports.db.get<EntityTypeRow>(key))
      if (row?.source === source.type && row.shards === shards) return
      const advice = 'remove it from the code, or restart this host to create it again'
      if (checks === 0) this.#ports.logger.log('warn', `consumer ${type} has been deleted, and does not run; ${advice}`)
      await this.#waitUntil(this.#nowMs() + REGISTRATION_POLL_MS)
    }
  }

  /**
   * Handles one batch. If it fails, each half is handled in turn, until the failing commit is alone and can be
   * dead-lettered. Commits of an entity that already has dead letters are dead-lettered too, which preserves their
   * order.
   */
  async #consume(items: readonly SourceItem[], maxAttempts: number): Promise<void> {
    if (await maybeStoreIdleCursor(this.#shard, (await this.#state()).offset!, items)) return
    const deadLetters = new Set((await this.#state()).deadLetters.map(({ id }) => id))
    const commits = items.flatMap(({ commit }) => commit ?? [])
    const blocked = commits.filter(({ id }) => deadLetters.has(id))
    const rows = blocked.flatMap((commit) => deadLetterRows(this.#shard.key, commit, null))
    const result = await this.#attemptBatch(
      commits.filter(({ id }) => !deadLetters.has(id)),
      rows,
      maxAttempts,
    )
    if (result instanceof BatchEffects) return this.#advance(items, result, rows, blocked)
    if (commits.length > 1) {
      // Not every item has a commit, so split at the item that has the middle commit.
      const middle = items.findIndex(({ commit }) => commit === commits[commits.length >> 1])
      await this.#consume(items.slice(0, middle), result.keepsAttempts ? maxAttempts : 1)
      return this.#consume(items.slice(middle), result.keepsAttempts ? maxAttempts : 1)
    }
    const [commit] = commits as [EncodedCommit]
    if (this.#ports.limits.exceeds('deadLetterEntitiesMax', deadLetters.size + 1)) {
      this.#warn(
        commit,
        `failed, and the partition is blocked because too many entities are dead-lettered: ${messageOf(result.error)}`,
        result.error,
      )
      while (!(await this.#maybeRetryDeadLetters())) await this.#waitUntil(this.#retry.atMs)
      return this.#consume(items, 1)
    }
    this.#warn(commit, `was dead-lettered: ${messageOf(result.error)}`, result.error)
    if (deadLetters.size === 0) this.#retry = { atMs: this.#nowMs() + DEAD_LETTER_BACKOFF.initialMs, rounds: 1 }
    await this.#advance(
      items,
      new BatchEffects(),
      deadLetterRows(this.#shard.key, commit, messageOf(result.error)),
      commits,
    )
  }

  /**
   * Commits a batch's effects, and moves the offset past its items. `deadLetters` lists the commits that are
   * dead-lettered, and `rows` has their copies.
   */
  async #advance(
    items: readonly SourceItem[],
    effects: BatchEffects,
    rows: RowWrite[],
    deadLetters: readonly CommitId[],
  ): Promise<void> {
    const positions = Object.fromEntries(items.flatMap((item) => item.positions ?? []))
    await this.#commit(effects, rows, (ctx) => {
      const { watchCursor = ctx.state.offset!.watchCursor } =
        items.findLast((item) => item.watchCursor !== undefined) ?? {}
      ctx.emit('advanced', { watchCursor, positions, deadLetters: deadLetters.map(({ id }) => id), missed: 0 })
    })
  }

  /**
   * Calls the handler with retries, and returns its effects or the last error. `rows` must fit into the same commit as
   * the effects. `keepsAttempts` means that the handler is not what has failed (the batch is too large, or is suspected
   * of a crash), so its halves get all their attempts, instead of one each.
   */
  async #attemptBatch(commits: readonly EncodedCommit[], rows: readonly RowWrite[], maxAttempts: number) {
    const result = await this.#crashGuard.run(commits, () => this.#callWithRetries(commits, rows, maxAttempts))
    return result instanceof HoldfastError ? { error: result, keepsAttempts: true } : result
  }

  async #callWithRetries(commits: readonly EncodedCommit[], rows: readonly RowWrite[], maxAttempts: number) {
    for (let attempt = 1; ; attempt++) {
      await this.#ports.scheduler.backgroundTurn('batches', this.#definition.type)
      this.#stop.signal.throwIfAborted()
      try {
        const effects = await runHandler(this.#shard, commits, this.#stop.signal)
        const error = effects.limitError(rows)
        return error === null ? effects : { error, keepsAttempts: true }
      } catch (error) {
        this.#stop.signal.throwIfAborted()
        if (attempt >= maxAttempts) return { error, keepsAttempts: false }
        const untilMs = this.#nowMs() + backoffMs(this.#ports.random, attempt - 1, BATCH_BACKOFF)
        while (this.#nowMs() < untilMs) await this.#waitUntil(untilMs)
      }
    }
  }

  /** If a retry of the dead letters is due, retries them for one time slice and returns true. */
  async #maybeRetryDeadLetters(): Promise<boolean> {
    const retry = this.#retry
    const startMs = this.#nowMs()
    if (startMs < retry.atMs) return false
    if (!retry.remaining?.length) {
      // Dead letters that an operator has skipped go first, because they can be removed without calling the handler.
      const skippedFirst = (await this.#state()).deadLetters.toSorted((a, b) => b.skipUpTo - a.skipUpTo)
      retry.remaining = skippedFirst.map(({ id }) => id)
    }
    while (retry.remaining.length > 0 && this.#nowMs() < startMs + DEAD_LETTER_TIME_SLICE_MS)
      await this.#redeliver(retry.remaining.shift()!)
    let minPauseMs = 0
    if (retry.remaining.length === 0) {
      minPauseMs = backoffMs(this.#ports.random, retry.rounds, DEAD_LETTER_BACKOFF)
      retry.rounds++
    }
    // Spend at most a fifth of the time on dead letters, even if they hang until their timeout.
    const pauseMs = Math.max(minPauseMs, 4 * (this.#nowMs() - startMs))
    retry.atMs = (await this.#state()).deadLetters.length === 0 ? Number.POSITIVE_INFINITY : this.#nowMs() + pauseMs
    return true
  }

  /** Redelivers an entity's dead letters in batches of doubling size, until none remain or a single commit fails. */
  async #redeliver(id: string): Promise<void> {
    for (let size = 1; ;) {
      const deadLetters = (await this.#state()).deadLetters.find((each) => each.id === id)
      if (deadLetters === undefined) return
      const commits = await this.#shard.fetch(() => readDeadLetters(this.#shard, id, size))
      const rows = commits.flatMap((commit) => deadLetterDeletions(this.#shard.key, commit))
      const result = await this.#attemptBatch(
        commits.filter(({ revision }) => revision > deadLetters.skipUpTo),
        rows,
        1,
      )
      if (result instanceof BatchEffects) {
        await this.#commit(result, rows, (ctx) => ctx.emit('released', { id, commits: commits.length }))
        size = Math.min(2 * size, this.#definition.batch.maxSize)
      } else if (commits.length > 1) size = 1
      else {
        const error = messageOf(result.error)
        if (error !== commits[0]!.error)
          await this.#commit(new BatchEffects(), deadLetterRows(this.#shard.key, commits[0]!, error), () => {})
        return
      }
    }
  }

  /**
   * Commits the effects, `rows` and the event that `record` emits, atomically. As backpressure, it first waits while a
   * receiver of the effects' messages has too many undelivered ones.
   */
  async #commit(
    effects: BatchEffects,
    rows: readonly RowWrite[],
    record: (ctx: PartitionContext) => void,
  ): Promise<void> {
    const hasBacklog = ({ pending }: EntityMachine) =>
      effects.receivers.some((receiver) => pending.queues.backlogOf(receiver) > COMMIT_MAX.messageBytes)
    while (effects.sends.length > 0 && hasBacklog((await this.#activation()).machine!))
      await this.#waitUntil(this.#nowMs() + 1_000)
    const transition = (ctx: PartitionContext) => {
      record(ctx)
      for (const send of effects.sends) send(ctx)
    }
    const isAccepted = (await this.#activation()).transition(transition, [...effects.rows.values(), ...rows])
    if (!isAccepted) throw new Error('the consumer partition could not commit its batch')
    await this.#shard.commits.flushed()
  }

  async #activation(): Promise<Activation> {
    const activation = await this.#shard.load(this.#id)
    if (activation.machine !== null) return activation
    throw new Error(`${this.#definition.type}/${this.#id} is suspended or cannot be loaded`)
  }

  async #state(): Promise<PartitionState> {
    return (await this.#activation()).machine!.state as PartitionState
  }

  /**
   * Waits until the given monotonic time, or until the partition or its source changes. Throws once the driver is
   * stopped.
   */
  async #waitUntil(ms: number): Promise<void> {
    this.#stop.signal.throwIfAborted()
    const inMs = Math.min(Math.max(1, ms - this.#nowMs()), DEAD_LETTER_BACKOFF.maxMs)
    const cancel = this.#ports.clock.setTimer(inMs, () => this.#wake())
    await new Promise<void>((resolve) => {
      this.#wake = resolve
    })
    cancel()
    this.#stop.signal.throwIfAborted()
  }

  #nowMs(): number {
    return this.#ports.clock.monotonicMs()
  }

  #warn({ id, revision }: CommitId, what: string, error?: unknown): void {
    const { type, source } = this.#definition
    this.#ports.logger.log('warn', `consumer ${type}: commit ${revision} of ${source.type}/${id} ${what}`, { error })
  }
}
