/** The stored form of a workflow function's journal (decision 0083). Its rows are written with the run's commits. */
import type { ScannedKey } from '../../../../common/base/app-keys.js'
import { type EntityKey, elementsInIndex, keys, type RowKey } from '../../entity/rows.js'
import type { JournalOutcome, JournalTurn, StepDescription } from '../api/types.js'

/** The limits of one round. A replay has to go through all of it. */
export const ROUND_STEPS_MAX = 10_000
export const ROUND_BYTES_MAX = 64 * 1024 * 1024

/** Identifies the journal of one round. `startedAt` distinguishes the run from deleted earlier runs with the same id. */
export interface JournalId {
  readonly run: EntityKey
  readonly startedAt: number
  readonly round: number
}

export interface StoredOutcome extends JournalOutcome {
  /** The number of the step. */
  readonly node: number
  /**
   * The value is missing here, or the error truncated, because it is stored in a row of its own, or in the turn at
   * `entry`.
   */
  readonly isSpilled?: true
  /** After a restart, the index of the withdrawn turn that has delivered the same outcome. */
  readonly entry?: number
}

/** The short form of the commonest step: an inline step (`ctx.step`) whose first attempt has succeeded. */
export type PlainStep = readonly [startedAt: number, updatedAt: number, askedAfter: string | null]

export interface StoredTurn extends JournalTurn {
  readonly outcome?: StoredOutcome
  /** How `run.describe()` shows the delivered step, which the run's state no longer has. It lacks the value. */
  readonly shown?: StepDescription | PlainStep
  /** The delivered step may have added to the run's output. */
  readonly hasOutput?: true
}

/** Takes back the turn at this index, which delivered a failure that the function did not catch. */
export interface Withdrawal {
  readonly withdraws: number
  /** A restart instead takes back all turns from that index up to this entry. */
  readonly andLater?: true
}

export type JournalEntry = StoredTurn | Withdrawal

/** The answers to updates must outlive their rounds, so they are stored under a round number that no round has. */
export const ANSWERS_ROUND = -1

/** A new kind of row must also be known to `journalKeysWrittenBy`, or retention would leave it behind. */
export const journalKeys = {
  /** The prefix of all journals of a run id. */
  all: ({ shard, id }: EntityKey): RowKey => keys.index(shard, 'journal', id),
  round: ({ run, startedAt, round }: JournalId): RowKey => keys.index(run.shard, 'journal', run.id, startedAt, round),
  /** The row of the entries that one commit has appended. `index` is the first entry's index. */
  entries: (journal: JournalId, index: number): RowKey => [...journalKeys.round(journal), 'entries', index],
  /** The row of a spilled value, which is wrapped in an array. */
  value: (journal: JournalId, stepNumber: number): RowKey => [...journalKeys.round(journal), 'values', stepNumber],
  /** The row of a spilled `StepError`. A retry that fails again replaces it. */
  failure: (journal: JournalId, stepNumber: number): RowKey => [...journalKeys.round(journal), 'failures', stepNumber],
  /** The row of the `Outcome` with which an update was answered. */
  answer: (journal: Omit<JournalId, 'round'>, update: string): RowKey => [
    ...journalKeys.round({ ...journal, round: ANSWERS_ROUND }),
    'answers',
    update,
  ],
}

/** `index` is the first entry's index, or the number of the step whose value or failure the row holds. */
interface JournalKey {
  readonly id: string
  readonly startedAt: number
  readonly round: number
  readonly kind: string
  readonly index: number
}

/** Parses a key of `journalKeys.entries`, `value` or `failure`. */
export function parseJournalKey(key: ScannedKey): JournalKey {
  const [id, startedAt, round, kind, index] = elementsInIndex<[string, number, number, string, number]>(key)
  return { id, startedAt, round, kind, index }
}

/** Returns the name of the signal or update that a step takes, such as `add` for `add#2`. */
export function messageNameOf(step: string): string {
  return step.split('#')[0]!
}

export function isWithdrawal(entry: JournalEntry): entry is Withdrawal {
  return 'withdraws' in entry
}

/** Returns the turns of a whole journal that have not been withdrawn, each with its index. */
export function validTurns(entries: readonly JournalEntry[]): [index: number, turn: StoredTurn][] {
  let turns: [index: number, turn: StoredTurn][] = []
  for (const [index, entry] of entries.entries()) {
    if (isWithdrawal(entry)) turns = turns.filter(([earlier]) => !isTakenBack(earlier, entry))
    else turns.push([index, entry])
  }
  return turns
}

/** Whether a withdrawal takes back the turn at `index`, which precedes it. */
export function isTakenBack(index: number, { withdraws, andLater }: Withdrawal): boolean {
  return andLater ? index >= withdraws : index === withdraws
}
