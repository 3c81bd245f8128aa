/**
 * Keeps the account of a change to many runs, which goes on after a run has failed, and reports what remains.
 *
 * An id can go to a new run at any time after the selection. So each change names the `startedAt` of the selected run, and
 * the run's owner refuses it for any other.
 */

import { HoldfastError } from '../../../common/base/errors.js'
import { RejectedError } from '../../model/entity/calls/outcome.js'
import { type EntityKey, shardNumber } from '../../model/entity/rows.js'
import type { RunSummary } from '../../model/workflow/api/run-types.js'
import { isFinished, type RunState } from '../../model/workflow/state/run.js'
import type { StoredEntityType } from '../storage/inspect/lists.js'
import { readRun } from '../storage/inspect/runs.js'
import type { AppContext } from './built-in.js'
import { RunHandle } from './run.js'

const BULK_CONCURRENCY = 128
/** The errors that concern a single run, and say nothing about the other runs of its shard. */
const RUN_ERROR_CODES: readonly string[] = [
  'SUSPENDED',
  'COMMAND_FAILED',
  'TOO_LARGE',
  'DATA_LOSS',
  'FAILED_PRECONDITION',
]

/** Changes one run, and returns whether there was anything to change. */
export type RunAction = (run: RunHandle) => Promise<boolean>

export interface BulkOperation {
  /** Says in an error what was done to the runs. */
  readonly verb: string
  readonly action: RunAction
  /** Whether a run whose id has gone to another counts as remaining. By default it is skipped. */
  readonly reportsReplaced?: boolean
}

export class BulkChange {
  readonly context: AppContext
  readonly workflow: StoredEntityType
  readonly #operation: BulkOperation
  readonly #selected = new Map<string, RunSummary>()
  #firstFailure: { readonly id: string; readonly error: HoldfastError } | null = null
  #mayHaveBeenApplied = false
  /** Without this, each run of a shard that has no host would wait for its own timeout. */
  readonly #unreachableShards = new Set<number>()
  #changed = 0
  #remaining = 0

  constructor(context: AppContext, workflow: StoredEntityType, operation: BulkOperation) {
    this.context = context
    this.workflow = workflow
    this.#operation = operation
  }

  get hasUnreachableShard(): boolean {
    return this.#unreachableShards.size > 0
  }

  keyOf(id: string): EntityKey {
    const { app, type, shards } = this.workflow
    return { shard: { app, type, number: shardNumber(id, shards) }, id }
  }

  /** Notes which runs are meant, and returns their ids. If an id is listed again, the first listing counts. */
  select(runs: readonly RunSummary[]): string[] {
    for (const run of runs) this.#selected.getOrInsert(run.id, run)
    return [...new Set(runs.map(({ id }) => id))]
  }

  /** Changes one selected run. Returns false if the run remains. */
  async apply(id: string): Promise<boolean> {
    const isChanged = await this.attempt(id, () => this.#changeIfSelected(id))
    if (isChanged) this.#changed++
    return isChanged !== undefined
  }

  /** Does something for one run. Returns undefined if that fails, and the run then counts as remaining. */
  async attempt<T>(id: string, request: () => Promise<T>): Promise<T | undefined> {
    const shard = this.keyOf(id).shard.number
    try {
      if (!this.#unreachableShards.has(shard)) return await request()
    } catch (thrown) {
      const error = thrown instanceof RejectedError ? refusalOf(thrown) : thrown
      if (!(error instanceof HoldfastError)) throw error
      this.#firstFailure ??= { id, error }
      this.#mayHaveBeenApplied ||= error.mayHaveBeenApplied
      if (isOutage(error)) this.#unreachableShards.add(shard)
    }
    this.#remaining++
    return undefined
  }

  /** Counts runs that must not be changed, because the change of another has failed. */
  leave(count: number): void {
    this.#remaining += count
  }

  /** Returns the number of changed runs, or throws if any remain. */
  finish(): number {
    if (this.#firstFailure === null) return this.#changed
    const { id, error } = this.#firstFailure
    const progress = `${this.#changed} runs of ${this.workflow.type} were ${this.#operation.verb}, but ${this.#remaining} may remain`
    const message = `${progress}; fix the cause and repeat this for those. Run ${id}: ${error.message}`
    // After a partial success the code must be OUTCOME_UNKNOWN, because every other code promises that nothing has
    // changed.
    if (this.#changed > 0 || this.#mayHaveBeenApplied)
      throw new HoldfastError('OUTCOME_UNKNOWN', message, { cause: error })
    throw new HoldfastError(error.code, message, { cause: error, mayHaveBeenApplied: false })
  }

  async #changeIfSelected(id: string): Promise<boolean> {
    const run = await this.#readRun(id)
    if (run === undefined) return false
    if (!isListedAs(run, this.#selected.get(id)!)) return this.#skipReplaced(id)
    const { startedAt } = run
    try {
      return await this.#operation.action(new RunHandle(this.context, this.workflow.type, id).expecting({ startedAt }))
    } catch (error) {
      if (!(error instanceof RejectedError)) throw error
      const current = await this.#readRun(id)
      if (current?.startedAt === startedAt) throw error
      return current !== undefined && this.#skipReplaced(id)
    }
  }

  #skipReplaced(id: string): false {
    if (!this.#operation.reportsReplaced) return false
    throw new RejectedError('INVALID_STATE', `${id} has been started again, and keeps the history of the selected run`)
  }

  async #readRun(id: string): Promise<RunState | undefined> {
    try {
      return await readRun(this.context.db, this.keyOf(id))
    } catch (error) {
      if (error instanceof RejectedError && error.code === 'NOT_FOUND') return undefined
      throw error
    }
  }
}

/**
 * Whether this is the run that was listed. An open run may have changed its status since, whereas a run that takes its id
 * starts after the listed time. An ended run changes only if somebody has already made it work again.
 */
function isListedAs(run: RunState, { status, updatedAt }: RunSummary): boolean {
  if (run.status === status && run.updatedAt === updatedAt) return true
  return !isFinished(status) && run.startedAt <= updatedAt
}

/** Calls `action` for a bounded number of items at a time, beginning with the first. */
export async function forEachConcurrently<T>(
  items: readonly T[],
  action: (item: T) => Promise<unknown>,
): Promise<void> {
  const remaining = items.values()
  const work = async () => {
    for (const item of remaining) await action(item)
  }
  await Promise.all(Array.from({ length: BULK_CONCURRENCY }, work))
}

/** For a read that only decides when a run is changed. If the run is missing or damaged, the change itself reports that. */
export function undefinedUnlessOutage(error: unknown): undefined {
  if (isOutage(error)) throw error
  return undefined
}

function isOutage(error: unknown): boolean {
  return error instanceof HoldfastError && !RUN_ERROR_CODES.includes(error.code)
}

/** A run that refuses a repair, or is too active to be deleted, must be reported like any other that remains. */
function refusalOf({ details }: RejectedError): HoldfastError {
  return new HoldfastError('FAILED_PRECONDITION', String(details))
}
