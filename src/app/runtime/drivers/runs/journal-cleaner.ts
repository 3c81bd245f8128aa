/**
 * Deletes the rows that a workflow function no longer needs, so that a run which goes on forever has a bounded size.
 *
 * Each round has its own journal. The run's log of commits and its output span all rounds.
 */
import type { StoredCommit } from '../../../model/entity/log/commit.js'
import type { EntityKey } from '../../../model/entity/rows.js'
import { decode } from '../../../model/entity/values/values.js'
import {
  ANSWERS_ROUND,
  isWithdrawal,
  type JournalEntry,
  type JournalId,
  journalKeys,
  type StoredTurn,
} from '../../../model/workflow/rows/journal.js'
import { rowsOldestFirst } from '../../base/log.js'
import { eraseLog, eraseSpan } from '../../owner/erasure/rows.js'
import type { Shard } from '../../owner/shard.js'
import { trimOutput } from './output-store.js'

/**
 * Commits stay at least this long, because a repeated call is recognized by finding it in the log. Output stays just as
 * long, so that its readers can keep up even if rounds are short.
 */
const LOG_KEPT_MS = 600_000

/** Beyond this many runs, the old rounds of a run are left to its next round, or to its retention. */
const PENDING_RUNS_MAX = 1_000

interface NewRound extends JournalId {
  readonly hasOutput: boolean
}

/** Erases the old rounds of a shard's functions, one run at a time. */
export class JournalCleaner {
  readonly #shard: Shard
  /** The current round of each run that is waiting or being cleaned, oldest first. */
  readonly #pending = new Map<string, NewRound>()

  constructor(shard: Shard) {
    this.#shard = shard
  }

  /**
   * Whether a run is yet to be cleaned. It must not be erased until then, or the cleaner could delete the log of a new
   * run with the same id.
   */
  isPending(id: string): boolean {
    return this.#pending.has(id)
  }

  /** Called when a run continues as new. Also called, with round 0, when a run replaces an earlier one with its id. */
  onNewRound(journal: NewRound): void {
    if (this.#pending.size >= PENDING_RUNS_MAX && !this.isPending(journal.run.id)) return
    const wasIdle = this.#pending.size === 0
    this.#pending.set(journal.run.id, journal)
    if (wasIdle) this.#cleanAll().catch(this.#shard.end)
  }

  async #cleanAll(): Promise<void> {
    for (const [id, journal] of this.#pending) {
      await eraseOldRounds(this.#shard, journal)
      const latest = this.#pending.get(id)!
      this.#pending.delete(id)
      // Another round has begun meanwhile. The run goes to the end of the map, where this loop reaches it again.
      if (latest !== journal) this.#pending.set(id, latest)
    }
  }
}

/**
 * Erases all except the current and the previous round of a run, with their commits and output. It also erases the earlier
 * runs with the same id. If this is interrupted, the next round or the run's retention completes it.
 */
async function eraseOldRounds(shard: Shard, current: NewRound): Promise<void> {
  const { run, startedAt, round, hasOutput } = current
  // Round 0 is the previous round, and stays.
  if (round === 1) return
  await shard.commits.flushed()
  const previous = { ...current, round: round - 1 }
  // Keys sort by `startedAt` and then by round, and `ANSWERS_ROUND` is the lowest. So this span has the earlier runs.
  const end = journalKeys.round({ ...current, round: ANSWERS_ROUND })
  await eraseSpan(shard, { start: journalKeys.round({ run, startedAt: 0, round: 0 }), end })
  if (round > 0)
    await eraseSpan(shard, { start: journalKeys.round({ ...current, round: 0 }), end: journalKeys.round(previous) })
  const firstTurn = round === 0 ? { at: startedAt } : await shard.fetch(() => firstTurnOf(shard, previous))
  if (firstTurn === undefined) return
  const beforeMs = Math.min(firstTurn.at, shard.nowMs() - LOG_KEPT_MS)
  const { commit, snapshot } = await shard.fetch(() => lastRevisionsBefore(shard, run, beforeMs))
  if (hasOutput && commit > 0) await trimOutput(shard, { key: run, startedAt }, commit + 1)
  // The log is cut just before a snapshot, so that the rest can still be loaded.
  if (snapshot > 1) await eraseLog(shard, run, snapshot - 1)
}

/** Returns the first turn of a journal. It skips withdrawals, the entries with which a restart takes turns back. */
async function firstTurnOf({ host }: Shard, journal: JournalId): Promise<StoredTurn | undefined> {
  for (let index = 0; ;) {
    const entries = await host.ports.db.get<JournalEntry[]>(journalKeys.entries(journal, index))
    if (entries === undefined) return undefined
    const turn = entries.find((entry): entry is StoredTurn => !isWithdrawal(entry))
    if (turn !== undefined) return turn
    index += entries.length
  }
}

/** Returns the revisions of the newest commit and snapshot that are older than the given time, or 0. */
async function lastRevisionsBefore({ host }: Shard, run: EntityKey, beforeMs: number) {
  let found = { commit: 0, snapshot: 0 }
  let snapshotRevision = 0
  for await (const { rowType, revision, bytes } of rowsOldestFirst(host.ports.db, run)) {
    if (rowType === 'snapshot') snapshotRevision = revision
    else if (decode<StoredCommit>(bytes).timeMs >= beforeMs) break
    else found = { commit: revision, snapshot: snapshotRevision }
  }
  return found
}
