import { HoldfastError } from '../../../common/base/errors.js'
import type { ConsumerDefinition } from '../../consumer/consumer.js'
import { type CommitName, type HeldRow, type PartState, type PartTurn, partId } from '../../consumer/part.js'
import type { EntityMachine, Step } from '../../entity/machine.js'
import { messageOf } from '../../entity/outcome.js'
import { keys, type RowKey, type RowWrite } from '../../entity/rows.js'
import { encode } from '../../entity/values.js'
import { rethrowExpiredScan } from '../log.js'
import type { ShardDriver } from '../owner/driver.js'
import { FencedError } from '../owner/fence.js'
import type { Shard } from '../owner/shard.js'
import type { Activation } from '../owner/activation.js'
import type { AppPorts } from '../ports.js'
import { backoffMs, retryTransient } from '../timing.js'
import { Batches } from './batches.js'
import { Effects, runHandler } from './effects.js'
import { type Item, readOrigin, Source, type StoredCommit, sourceGroups } from './source.js'

const BATCH_BACKOFF = { initialMs: 200, maxMs: 10_000 }
const HELD_BACKOFF = { initialMs: 1_000, maxMs: 60_000 }
/** How long a partition retries dead letters before it returns to new commits. */
const HELD_TURN_MS = 1_000
/**
 * Limits on one commit's effects. The rows must fit into one store batch, and two commits' messages into a snapshot.
 */
const STEP_MAX = { rows: 900, rowBytes: 1024 * 1024, messageBytes: 256 * 1024 }

/**
 * Runs one consumer partition on the host that owns it. It passes one batch at a time to the handler, and commits the
 * effects with the new offset before it starts the next. Commits that keep failing are dead-lettered and retried
 * between batches.
 */
export class PartDriver implements ShardDriver {
  readonly #group: Shard
  readonly #ports: AppPorts
  readonly #definition: ConsumerDefinition
  readonly #id: string
  readonly #stop = new AbortController()
  /**
   * The dead-letter retry schedule: the monotonic time of the next retry, the rounds so far, and the entities remaining
   * in this round.
   */
  #retry: { atMs: number; tries: number; left?: string[] } = { atMs: Number.NEGATIVE_INFINITY, tries: 0 }
  #wake = () => {}
  /** The partition's latest revision known to this driver. */
  #n: number | null = null

  constructor(group: Shard) {
    this.#group = group
    this.#ports = group.host.ports
    this.#definition = group.definition as ConsumerDefinition
    this.#id = partId(group.key[2], group.definition.shards)
  }

  start(): void {
    retryTransient(
      this.#ports,
      () => !this.#stop.signal.aborted,
      () => this.#run().catch(rethrowExpiredScan),
    ).catch(this.#group.end)
  }

  stop(): void {
    this.#stop.abort(new HoldfastError('CANCELLED', 'this host no longer owns the consumer partition'))
    this.#wake()
  }

  onChange({ machine, committed }: Activation, step: Step | 'loaded'): void {
    // The partition was evicted, and another host has advanced it since.
    if (step === 'loaded' && committed > (this.#n ?? committed)) throw new FencedError(undefined)
    this.#n = machine!.revision
    if (step !== 'loaded' && step.commit.call !== undefined) this.#retry = { atMs: this.#nowMs(), tries: 0 }
    this.#wake()
  }

  /**
   * The main loop. If reading the source fails, it is restarted from the committed offset. Any other error releases the
   * shard.
   */
  async #run(): Promise<void> {
    const group = this.#group
    if ((await this.#state()).offset === null) {
      const key = keys.origin(group.key, this.#definition.source.type, this.#definition.shards)
      const origin = await group.fetch(() => readOrigin(this.#ports.db, key))
      await this.#commit(new Effects(), [], (t) => t.emit('advanced', { ...origin, held: [], gaps: 0 }))
    }
    const source = new Source(this.#ports, sourceGroups(this.#definition, group.key), (await this.#state()).offset!)
    const batches = new Batches(this.#ports, this.#definition, source.read(this.#stop.signal), () => this.#wake())
    for (;;) {
      await this.#maybeRetryHeld()
      if (batches.dueMs <= this.#nowMs()) await this.#consume(batches.take(), this.#definition.maxAttempts)
      else await this.#waitUntil(Math.min(batches.dueMs, this.#retry.atMs))
    }
  }

  /**
   * Handles one batch, bisecting it on failure. Commits of an entity that already has dead letters are dead-lettered
   * too, which preserves their order.
   */
  async #consume(items: readonly Item[], tries: number): Promise<void> {
    const held = new Set((await this.#state()).held.map(({ id }) => id))
    const commits = items.flatMap(({ commit }) => commit ?? [])
    const behind = commits.filter(({ id }) => held.has(id))
    const rows = behind.map((commit) => this.#heldRow(commit, null))
    const result = await this.#try(
      commits.filter(({ id }) => !held.has(id)),
      rows,
      tries,
    )
    if (result instanceof Effects) return this.#advance(items, result, rows, behind)
    if (commits.length > 1) {
      const middle = items.findIndex(({ commit }) => commit === commits[commits.length >> 1])
      await this.#consume(items.slice(0, middle), result.isTooLarge ? tries : 1)
      return this.#consume(items.slice(middle), result.isTooLarge ? tries : 1)
    }
    const [commit] = commits as [StoredCommit]
    if (this.#ports.limits.exceeds('deadLetterEntitiesMax', held.size + 1)) {
      this.#warn(commit, `failed, and the partition is blocked because too many entities are dead-lettered: ${messageOf(result.error)}`, result.error)
      while (!(await this.#maybeRetryHeld())) await this.#waitUntil(this.#retry.atMs)
      return this.#consume(items, 1)
    }
    this.#warn(commit, `was dead-lettered: ${messageOf(result.error)}`, result.error)
    if (held.size === 0) this.#retry = { atMs: this.#nowMs() + HELD_BACKOFF.initialMs, tries: 1 }
    await this.#advance(items, new Effects(), [this.#heldRow(commit, messageOf(result.error))], commits)
  }

  async #advance(
    items: readonly Item[],
    effects: Effects,
    rows: RowWrite[],
    held: readonly CommitName[],
  ): Promise<void> {
    const cursors = Object.fromEntries(items.flatMap(({ cursor }) => (cursor ? [cursor] : [])))
    const gaps = items.flatMap(({ gap }) => gap ?? [])
    await this.#commit(effects, rows, (t) => {
      const { token = t.state.offset!.token } = items.findLast((item) => item.token !== undefined) ?? {}
      t.emit('advanced', { token, cursors, held: held.map(({ id }) => id), gaps: gaps.length })
    })
    for (const gap of gaps) this.#warn(gap, "is the oldest one retained, so earlier commits may have been missed; increase the entity's retention")
  }

  /**
   * Calls the handler with retries, and returns its effects or the last error. `rows` must fit into the same commit as
   * the effects.
   */
  async #try(commits: readonly StoredCommit[], rows: readonly RowWrite[], tries: number) {
    for (let tried = 1; ; tried++) {
      this.#stop.signal.throwIfAborted()
      try {
        const effects = await runHandler(this.#group, commits, this.#stop.signal)
        const error = excessOf(effects, rows)
        return error === null ? effects : { error, isTooLarge: true }
      } catch (error) {
        this.#stop.signal.throwIfAborted()
        if (tried >= tries) return { error, isTooLarge: false }
        const untilMs = this.#nowMs() + backoffMs(this.#ports.random, tried - 1, BATCH_BACKOFF)
        while (this.#nowMs() < untilMs) await this.#waitUntil(untilMs)
      }
    }
  }

  async #maybeRetryHeld(): Promise<boolean> {
    const retry = this.#retry
    const startMs = this.#nowMs()
    if (startMs < retry.atMs) return false
    if (!retry.left?.length) {
      const skippedFirst = (await this.#state()).held.toSorted((a, b) => b.skipUpTo - a.skipUpTo)
      retry.left = skippedFirst.map(({ id }) => id)
    }
    while (retry.left.length > 0 && this.#nowMs() < startMs + HELD_TURN_MS) await this.#release(retry.left.shift()!)
    const leastMs = retry.left.length > 0 ? 0 : backoffMs(this.#ports.random, retry.tries++, HELD_BACKOFF)
    // Spend at most a fifth of the time on dead letters, even if they hang until their timeout.
    const pauseMs = Math.max(leastMs, 4 * (this.#nowMs() - startMs))
    retry.atMs = (await this.#state()).held.length === 0 ? Number.POSITIVE_INFINITY : this.#nowMs() + pauseMs
    return true
  }

  /** Redelivers an entity's dead letters in batches of doubling size, until none remain or a single commit fails. */
  async #release(id: string): Promise<void> {
    for (let size = 1; ; ) {
      const held = (await this.#state()).held.find((each) => each.id === id)
      if (held === undefined) return
      const commits = await this.#readHeld(id, size)
      const rows = commits.map(({ n }) => ({ key: keys.index(this.#group.key, 'failedCommits', id, n), value: null }))
      const result = await this.#try(
        commits.filter(({ n }) => n > held.skipUpTo),
        rows,
        1,
      )
      if (result instanceof Effects) {
        await this.#commit(result, rows, (t) => t.emit('released', { id, commits: commits.length }))
        size = Math.min(2 * size, this.#definition.batch.maxSize)
      } else if (commits.length > 1) size = 1
      else {
        const error = messageOf(result.error)
        if (error !== commits[0]!.error)
          await this.#commit(new Effects(), [this.#heldRow(commits[0]!, error)], () => {})
        return
      }
    }
  }

  #readHeld(id: string, limit: number): Promise<(StoredCommit & Pick<HeldRow, 'error'>)[]> {
    const prefix = keys.index(this.#group.key, 'failedCommits', id)
    return this.#group.fetch(async () => {
      const commits = []
      let bytes = 0
      for await (const { key, value } of this.#ports.db.scan<HeldRow>({ prefix, limit })) {
        bytes += value.commit.length
        if (commits.length > 0 && bytes > this.#definition.batch.maxBytes) break
        commits.push({ id, n: (key as RowKey)[3] as number, bytes: value.commit, error: value.error })
      }
      return commits
    })
  }

  #heldRow({ id, n, bytes }: StoredCommit, error: string | null): RowWrite {
    return {
      key: keys.index(this.#group.key, 'failedCommits', id, n),
      value: encode({ commit: bytes, error } satisfies HeldRow),
    }
  }

  /**
   * Commits the effects, `rows` and the event from `record` atomically. First waits while too many earlier messages are
   * undelivered.
   */
  async #commit(effects: Effects, rows: readonly RowWrite[], record: (t: PartTurn) => void): Promise<void> {
    const lags = ({ pending }: EntityMachine) => encode([...pending.messages.values()]).length > STEP_MAX.messageBytes
    while (effects.sends.length > 0 && lags((await this.#resident()).machine!))
      await this.#waitUntil(this.#nowMs() + 1_000)
    const step = (t: PartTurn) => {
      record(t)
      for (const send of effects.sends) send(t)
    }
    const isTaken = (await this.#resident()).step(step, [...effects.rows.values(), ...rows])
    if (!isTaken) throw new Error('the consumer partition could not commit its batch')
    await this.#group.commits.flushed()
  }

  async #resident(): Promise<Activation> {
    const resident = await this.#group.load(this.#id)
    if (resident.machine !== null) return resident
    throw new Error(`${this.#definition.type}/${this.#id} is parked, or can't be loaded`)
  }

  async #state(): Promise<PartState> {
    return (await this.#resident()).machine!.state as PartState
  }

  /**
   * Waits until the given monotonic time, or until the partition or its source changes. Throws once the driver is
   * stopped.
   */
  async #waitUntil(ms: number): Promise<void> {
    this.#stop.signal.throwIfAborted()
    const inMs = Math.min(Math.max(1, ms - this.#nowMs()), HELD_BACKOFF.maxMs)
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

  #warn({ id, n }: CommitName, what: string, error?: unknown): void {
    const { type, source } = this.#definition
    this.#ports.logger.log('warn', `consumer ${type}: commit ${n} of ${source.type}/${id} ${what}`, { error })
  }
}

function excessOf({ rows, rowBytes, messageBytes }: Effects, more: readonly RowWrite[]): HoldfastError | null {
  const sizes = [
    ['rows', rows.size + more.length, STEP_MAX.rows],
    ['bytes of rows', more.reduce((sum, { value }) => sum + (value?.length ?? 0), rowBytes), STEP_MAX.rowBytes],
    ['bytes of messages', messageBytes, STEP_MAX.messageBytes],
  ] as const
  const [what, size, most] = sizes.find((each) => each[1] > each[2]) ?? []
  return what === undefined
    ? null
    : new HoldfastError('TOO_LARGE', `the batch produces ${size} ${what}; expected at most ${most}`)
}
