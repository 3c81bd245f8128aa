import { expectArgument, expectOptions, invalidArgument } from '../../../common/base/arguments.js'
import { expectId } from '../../entity/definition.js'
import { RejectedError } from '../../entity/outcome.js'
import { isFinished } from '../../workflow/run.js'
import type { RunStatus } from '../../workflow/types.js'
import type { StoredEntityType } from '../inspect/lists.js'
import { countRuns, RUN_STATUSES, searchRuns } from '../inspect/runs.js'
import type { Run, RunCounts, RunFilter, RunList, RunSummary } from '../run-types.js'
import { type AppContext, builtInTypeName, requireEntityType } from './built-in.js'
import { RunHandle } from './run.js'

const BULK_CONCURRENCY = 128

/** Implements `app.listRuns`. It searches the run indexes in the store, and makes one call per run for bulk changes. */
export class RunQuery implements RunList {
  readonly #context: AppContext
  readonly #workflow: string
  readonly #filter: RunFilter

  constructor(context: AppContext, filter: RunFilter) {
    expectOptions(filter, {
      workflow: 'a string or an object',
      status: 'a string or undefined',
      since: 'a number or a Date or undefined',
      until: 'a number or a Date or undefined',
      after: 'an object or undefined',
      limit: 'a whole number or undefined',
    })
    const { status, after } = filter
    if (status !== undefined && !RUN_STATUSES.includes(status))
      throw invalidArgument('status', status, RUN_STATUSES.join(', '))
    if (after !== undefined) {
      expectId('after.id', after.id)
      expectArgument('after.updatedAt', after.updatedAt, 'a whole number')
    }
    this.#context = context
    this.#workflow = builtInTypeName('workflow', filter.workflow)
    this.#filter = filter
  }

  [Symbol.asyncIterator](): AsyncGenerator<RunSummary> {
    return this.#search(RUN_STATUSES)
  }

  async counts(): Promise<RunCounts> {
    return countRuns(this.#context.db, await this.#stored())
  }

  retry(): Promise<number> {
    return this.#forEachOpen(async (run) => (await run.retry()) > 0)
  }

  terminate(): Promise<number> {
    return this.#forEachOpen((run) => run.terminate().then(() => true))
  }

  async *#search(candidates: readonly RunStatus[]): AsyncGenerator<RunSummary> {
    const statuses = candidates.filter((each) => each === (this.#filter.status ?? each))
    yield* searchRuns(this.#context.db, await this.#stored(), statuses, this.#filter)
  }

  /**
   * Applies `action` to each matching open run, and counts those for which it returns true. A changed run moves to the
   * newest end of the index, which the search has already passed.
   */
  async #forEachOpen(action: (run: Run) => Promise<boolean>): Promise<number> {
    const found = this.#search(RUN_STATUSES.filter((status) => !isFinished(status)))
    let count = 0
    const processRuns = async () => {
      for await (const { id } of found) {
        try {
          if (await action(new RunHandle(this.#context, this.#workflow, id))) count++
        } catch (error) {
          // A rejection means that the run has finished in the meantime.
          if (!(error instanceof RejectedError)) throw error
        }
      }
    }
    await Promise.all(Array.from({ length: BULK_CONCURRENCY }, processRuns))
    return count
  }

  #stored(): Promise<StoredEntityType> {
    return requireEntityType(this.#context, 'workflow', this.#workflow)
  }
}
