import { BoundedMap } from '../../../../common/base/bounded.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import type { CommitId, PartitionContext, PartitionState } from '../../../model/consumer/partition.js'
import type { Shard } from '../../owner/shard.js'

/** The number of crashes after which a single commit is quarantined. */
const CRASHES_MAX = 3
/** A larger batch that has crashed is split into batches of this size. Any other is split into single commits. */
const SUSPECT_BATCH_SIZE = 32
/**
 * How long a quarantine lasts. Each further crash multiplies it by `factor`. It expires because the code may have been
 * fixed, or other code may have caused the crashes.
 */
const QUARANTINE = { initialMs: 15_000, factor: 8, maxMs: 86_400_000 }
/** How many of the latest hosts the record of an unfinished call lists. */
const HOSTS_KEPT = 10
const SILENT_HOST_POLL_MS = 200

interface GuardedPartition {
  state(): Promise<PartitionState>
  commit(record: (ctx: PartitionContext) => void): Promise<void>
  /** Waits for at most `ms`. Throws once this host no longer owns the partition. */
  wait(ms: number): Promise<void>
}

/**
 * Stops the crash loop that results when a consumer's handler kills its process on one particular commit.
 *
 * After such a crash, that commit is in the first batch of the partition's next owner. So every new owner is on
 * *probation* until it has consumed one batch: it adds itself to an `unfinished` record before each call of the
 * handler, and clears the record afterwards. Each unreachable host in a leftover record counts as a crash. A commit
 * with too many crashes is *quarantined*: it is dead-lettered, and not retried for a while. Retries of dead letters are
 * recorded in the same way.
 *
 * Most crashes have nothing to do with the handler, and each call on probation costs three writes. So only the commits
 * of the unfinished call are suspected. They are retried in smaller batches, and after another crash one by one.
 */
export class CrashGuard {
  readonly #shard: Shard
  readonly #partition: GuardedPartition
  #isOnProbation = true
  #hasHandledNewCommit = false
  /** How many of the next commits were in a batch that crashed, and the size of the batches to retry them in. */
  #suspicion: { commits: number; readonly batchSize: number } | null = null
  /** For each dead-lettered entity, the last revision that was handled without a crash. Retrying it needs no record. */
  readonly #survived: BoundedMap<string | null, number>

  constructor(shard: Shard, partition: GuardedPartition) {
    this.#shard = shard
    this.#partition = partition
    this.#survived = new BoundedMap(shard.host.ports.limits.deadLetterEntitiesMax + 1)
  }

  /**
   * Calls `handle`, or returns an error instead, on which the driver splits the batch, or dead-letters a single commit.
   */
  async run<T>(commits: readonly CommitId[], handle: () => Promise<T>): Promise<T | HoldfastError> {
    const [first] = commits
    if (first === undefined) return handle()
    // The record of a call with one commit has the id of its entity. All larger batches share the record with id null.
    const id = commits.length === 1 ? first.id : null
    const { unfinished, deadLetters } = await this.#partition.state()
    const isDeadLetter = deadLetters.some((each) => each.id === id)
    if (isDeadLetter ? this.#survived.get(id) === first.revision : !this.#isOnProbation) return handle()
    const { router } = this.#shard.host
    const self = router.directory.self!
    // A silent host may be stuck in the handler. Its partition moves on long before its watchdog kills it, so wait
    // until it responds or is gone. Otherwise an endless loop would block one host after another.
    const mayBeBlocked = (host: string) => router.responsiveLink(host) === null && router.mayBeWorking(host)
    while (unfinished.some(({ hosts }) => hosts.some(mayBeBlocked))) await this.#partition.wait(SILENT_HOST_POLL_MS)
    const { hosts = [], at = 0 } = unfinished.find((each) => each.id === id) ?? {}
    const others = hosts.filter((host) => host !== self)
    const isLost = (host: string) => host !== self && router.responsiveLink(host) === null
    const crashes = others.filter(isLost).length
    this.#suspicion ??= suspicionOf(unfinished.find((each) => each.id === null && each.hosts.some(isLost)))
    const suspicion = this.#suspicion
    // A quarantine can expire only once the commit is dead-lettered. Otherwise it could expire during each slow
    // restart, and the partition would never get past the commit.
    const elapsedMs = isDeadLetter ? this.#shard.nowMs() - at : 0
    const mustSplit = suspicion.commits > 0 && commits.length > suspicion.batchSize
    if (id === null ? mustSplit : isQuarantined(crashes, elapsedMs)) {
      const advice = 'check whether the handler crashes or blocks the process'
      return new HoldfastError('COMMAND_FAILED', `${crashes} hosts were lost while handling this commit; ${advice}`)
    }
    await this.#partition.commit((ctx) =>
      ctx.emit('callStarted', { id, hosts: [...others, self].slice(-HOSTS_KEPT), at: ctx.nowMs, size: commits.length }),
    )
    const result = await handle()
    await this.#partition.commit((ctx) => ctx.emit('callsCleared', [id]))
    if (isDeadLetter) this.#survived.set(id, first.revision)
    // Only new commits count toward the end of the probation, and retries of dead letters do not.
    if (deadLetters.some((each) => each.id === first.id)) return result
    this.#hasHandledNewCommit = true
    suspicion.commits -= commits.length
    return result
  }

  /** Ends the probation, and forgets all unfinished calls except the calls for dead letters. */
  async onBatchConsumed(): Promise<void> {
    if (!this.#isOnProbation || !this.#hasHandledNewCommit) return
    this.#isOnProbation = false
    const { unfinished, deadLetters } = await this.#partition.state()
    const ids = unfinished.map(({ id }) => id).filter((id) => !deadLetters.some((each) => each.id === id))
    if (ids.length > 0) await this.#partition.commit((ctx) => ctx.emit('callsCleared', ids))
  }
}

function suspicionOf(crashed: PartitionState['unfinished'][number] | undefined) {
  const commits = crashed?.size ?? 0
  return { commits, batchSize: commits > SUSPECT_BATCH_SIZE ? SUSPECT_BATCH_SIZE : 1 }
}

function isQuarantined(crashes: number, elapsedMs: number): boolean {
  const { initialMs, factor, maxMs } = QUARANTINE
  return crashes >= CRASHES_MAX && elapsedMs < Math.min(maxMs, initialMs * factor ** (crashes - CRASHES_MAX))
}
