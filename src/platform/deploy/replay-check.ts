/**
 * Replays open runs with the code of a release that is not active yet (decision 0083). This runs in the process that
 * loads the release. It only reads from the store, and never calls the body of a step.
 */

import { maskSecrets } from '../../app/model/entity/masking.js'
import { RejectedError } from '../../app/model/entity/outcome.js'
import { shardNumber } from '../../app/model/entity/rows.js'
import { type TaskDefinition, tasksIn } from '../../app/model/workflow/api/task.js'
import type { JournalOutcome } from '../../app/model/workflow/api/types.js'
import { skipOtherFormat } from '../../app/model/workflow/rows/run-format.js'
import { functionNodeOf, isFinished } from '../../app/model/workflow/state/run.js'
import { sampleOpenRuns } from '../../app/runtime/diagnostics/run-sample.js'
import { openJournal } from '../../app/runtime/storage/inspect/functions.js'
import { readEntityTypes, type StoredEntityType } from '../../app/runtime/storage/inspect/lists.js'
import { countRuns, readRun } from '../../app/runtime/storage/inspect/runs.js'
import { differenceIn } from '../../app/runtime/worker/functions/divergence.js'
import { replayJournal } from '../../app/runtime/worker/functions/replay.js'
import { HoldfastError } from '../../common/base/errors.js'
import { type Clock, silentLogger } from '../../common/base/ports.js'
import type { DivergedRun, ReplayReport, ReplayRequest } from './rows.js'
import type { DeployContext } from './types.js'

/** No replay goes on after this time. The runs that are left then count as not checked. */
export const REPLAY_TIME_MS_MAX = 15_000
/** Half of them are the oldest runs, which have come furthest, and half the newest, which have used the newest code. */
const RUNS_PER_FUNCTION_MAX = 100
/** More runs are listed than are replayed, because some may be pinned to other versions. */
const CANDIDATES_PER_END = 250
/** These limits keep the report within one row. */
const DIVERGED_MAX = 200
const DIFFERENCE_LENGTH_MAX = 500
/** The errors for a run or round that has been deleted since it was listed. */
const GONE_CODES: readonly string[] = ['NOT_FOUND', 'DATA_LOSS']
const OUT_OF_TIME = new Error('the time for replays is used up')

interface Context extends Pick<DeployContext, 'db' | 'app'> {
  readonly clock: Pick<Clock, 'defer' | 'monotonicMs'>
}

/** The runs of one function that are left to try, and how many have been replayed. */
interface Sample {
  readonly workflow: StoredEntityType
  readonly ids: string[]
  checked: number
}

export function hasFunctions(modules: readonly object[]): boolean {
  return [...tasksIn(modules).values()].some(({ isDurable }) => isDurable)
}

/** Replays one run at a time, so memory does not grow with their number. */
export function replayOpenRuns(context: Context, modules: readonly object[], request: ReplayRequest) {
  return new ReplayCheck(context, tasksIn(modules)).run(request)
}

class ReplayCheck {
  readonly #context: Context
  readonly #tasks: ReadonlyMap<string, TaskDefinition>
  readonly #deadlineMs: number
  readonly #diverged: DivergedRun[] = []
  #open = 0

  constructor(context: Context, tasks: ReadonlyMap<string, TaskDefinition>) {
    this.#context = context
    this.#tasks = tasks
    this.#deadlineMs = context.clock.monotonicMs() + REPLAY_TIME_MS_MAX
  }

  async run(request: ReplayRequest): Promise<ReplayReport> {
    const { db, app } = this.#context
    const workflows = (await readEntityTypes(db, [app])).filter(({ category }) => category === 'workflow')
    const samples = await Promise.all(workflows.map((workflow) => this.#sampleOf(workflow, request)))
    try {
      await this.#replayInTurns(samples)
    } catch (error) {
      if (error !== OUT_OF_TIME) throw error
    }
    const checked = samples.reduce((sum, sample) => sum + sample.checked, 0)
    return { open: Math.max(this.#open, checked), checked, diverged: this.#diverged }
  }

  /** A run that is pinned to a version which the release lacks stays on its earlier release, and so does not count. */
  async #sampleOf(workflow: StoredEntityType, request: ReplayRequest): Promise<Sample> {
    const { db } = this.#context
    const { requiredTasks } = await countRuns(db, workflow)
    const hosted = Object.entries(requiredTasks).filter(([id]) => this.#tasks.get(id)?.isDurable)
    for (const [, runs] of hosted) this.#open += runs
    if (hosted.length === 0) return { workflow, ids: [], checked: 0 }
    const ids =
      request === 'sample'
        ? await sampleOpenRuns(db, workflow, CANDIDATES_PER_END)
        : request.filter((run) => run.workflow === workflow.type).map(({ id }) => id)
    return { workflow, ids, checked: 0 }
  }

  /** The functions take turns, so that the long journals of one do not use up the time of all. */
  async #replayInTurns(samples: readonly Sample[]): Promise<void> {
    const queue = [...samples]
    for (let sample = queue.shift(); sample !== undefined; sample = queue.shift()) {
      const id = sample.ids.shift()
      if (id === undefined || sample.checked === RUNS_PER_FUNCTION_MAX) continue
      const isChecked = await this.#maybeReplay(sample.workflow, id).catch(falseIfGone)
      if (isChecked) sample.checked++
      queue.push(sample)
    }
  }

  async #maybeReplay({ app, type, shards }: StoredEntityType, id: string): Promise<boolean> {
    const { db } = this.#context
    await this.#pause()
    const key = { shard: { app, type, number: shardNumber(id, shards) }, id }
    const run = await readRun(db, key).catch(skipOtherFormat)
    if (run === undefined) return false
    const own = run.function && functionNodeOf(run)
    const task = own && this.#tasks.get(own.spec.target)
    // The function of a stopping run takes no further turn.
    if (task === undefined || run.stop !== undefined || isFinished(run.status)) return false
    const { journal, load } = await openJournal(db, key, run)
    const loadOutcome = async (outcome: JournalOutcome) => {
      await this.#pause()
      return { ...outcome, value: await load(outcome.value) }
    }
    const fault = await replayJournal(
      { handler: task.handler, schemas: task.runSchemas, logger: silentLogger, loadOutcome },
      journal,
      this.#pause,
    )
    if (fault === null) return true
    const difference = maskSecrets(differenceIn(fault)).slice(0, DIFFERENCE_LENGTH_MAX).toWellFormed()
    this.#report({ workflow: type, id, difference, wasBroken: run.status === 'stuck' || own!.error !== null })
    return true
  }

  /** Runs that were broken already must not crowd out those that keep the release from being activated. */
  #report(run: DivergedRun): void {
    const alike = this.#diverged.filter(({ wasBroken }) => wasBroken === run.wasBroken)
    if (alike.length < DIVERGED_MAX) this.#diverged.push(run)
  }

  readonly #pause = async (): Promise<void> => {
    const { clock } = this.#context
    await new Promise<void>((resolve) => clock.defer(resolve))
    if (clock.monotonicMs() >= this.#deadlineMs) throw OUT_OF_TIME
  }
}

function falseIfGone(error: unknown): false {
  if (error instanceof RejectedError || (error instanceof HoldfastError && GONE_CODES.includes(error.code)))
    return false
  throw error
}
