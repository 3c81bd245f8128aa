import { appLimits } from '../../src/app/model/entity/limits.js'
import { EntityMachine } from '../../src/app/model/entity/machine.js'
import { entityName, type ShardKey } from '../../src/app/model/entity/rows.js'
import { decode } from '../../src/app/model/entity/values/values.js'
import type { StepDescription } from '../../src/app/model/workflow/api/types.js'
import { genericWorkflow } from '../../src/app/model/workflow/definitions/definition.js'
import { roundInputOf } from '../../src/app/model/workflow/jobs/function-work.js'
import {
  isLargeValue,
  type LargeValue,
  rootNameOf,
  scopeOf,
  type ValueKey,
} from '../../src/app/model/workflow/rows/large-values.js'
import { isFinished, type RunEntityState } from '../../src/app/model/workflow/state/run.js'
import { describeRun } from '../../src/app/model/workflow/views/run-views.js'
import { type LoadedRun, openStepList, PAGE_STEPS } from '../../src/app/runtime/storage/inspect/step-pages.js'
import { isMissingRow } from '../../src/app/runtime/storage/journal-reader.js'
import type { ValueStorage } from '../../src/app/runtime/storage/values/storage.js'
import { inChunks } from '../../src/client/tables/reads.js'
import type { Snapshot } from '../../src/client/transactions/types.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { readLogs } from './logs.js'
import type { ExportLine } from './types.js'

const CONCURRENT_RUNS = 16

interface ExportedRun extends LoadedRun {
  /** The parts of the run that were no longer stored. */
  readonly expired: Set<string>
}

/** Reads the runs of an app with their steps, and with the content of their large values. */
export class RunExporter {
  readonly #snapshot: Snapshot
  readonly #storage: ValueStorage
  /** The children of a map follow each other, and each has an item of the same list as its input. */
  #lastList: { readonly name: string; readonly items: readonly Uint8Array[] } | undefined

  /** `storage` must read from `snapshot`. */
  constructor(snapshot: Snapshot, storage: ValueStorage) {
    this.#snapshot = snapshot
    this.#storage = storage
  }

  async *lines(shard: ShardKey): AsyncGenerator<ExportLine> {
    for await (const runs of inChunks(this.#runs(shard), CONCURRENT_RUNS)) {
      // Most runs have a single page of steps, so only the first pages are read concurrently.
      const readers = runs.map((exported) => this.#steps(exported))
      const firstEntries = await Promise.all(readers.map((reader) => reader.next()))
      for (const [at, exported] of runs.entries()) {
        // The steps come first, because the run's line says whether any of them have expired.
        for (let step = firstEntries[at]!; !step.done; step = await readers[at]!.next())
          yield ['steps', await this.#stepRecord(exported, step.value)]
        yield ['runs', await this.#runRecord(exported)]
      }
    }
  }

  async *#runs(shard: ShardKey): AsyncGenerator<ExportedRun> {
    const definition = genericWorkflow(shard.type)
    for await (const item of readLogs(this.#snapshot, shard)) {
      if (item.kind !== 'end') continue
      const { key, tail } = item
      const { run } = new EntityMachine(definition, key, tail, appLimits).state as RunEntityState
      if (run === undefined) continue
      yield { key, run, description: describeRun(shard.type, key.id, run), expired: new Set<string>() }
    }
  }

  async *#steps(exported: ExportedRun): AsyncGenerator<StepDescription> {
    const { run, description, expired } = exported
    if (run.function === undefined) return yield* description.steps
    try {
      const list = await openStepList(this.#snapshot, exported)
      for (let from = 0; from < list.total; from += PAGE_STEPS) yield* await list.read({ from, to: from + PAGE_STEPS })
    } catch (error) {
      // Retention erases a long journal before its run, so missing rows mean damage only if the run is open.
      if (!isMissingRow(error) || !isFinished(run.status)) throw error
      expired.add('steps')
    }
  }

  async #stepRecord(exported: ExportedRun, step: StepDescription): Promise<object> {
    return {
      run: exported.key.id,
      name: step.name,
      type: step.type,
      status: step.status,
      startedAt: dateOf(step.startedAt),
      updatedAt: dateOf(step.updatedAt),
      dueAt: dateOf(step.dueAt),
      value: await this.#contentOf(exported, 'steps', step.value),
      error: step.error,
    }
  }

  async #runRecord(exported: ExportedRun): Promise<object> {
    const { run, description } = exported
    const { round = 0 } = description
    const input = await this.#contentOf(exported, 'input', description.input)
    const roundInput = round > 0 ? await this.#contentOf(exported, 'roundInput', roundInputOf(run)) : null
    const result = await this.#contentOf(exported, 'result', description.result)
    return {
      id: description.id,
      version: description.version,
      status: description.status,
      startedAt: dateOf(description.startedAt),
      updatedAt: dateOf(description.updatedAt),
      labels: description.labels,
      owner: run.owner,
      parent: description.parent,
      input,
      round,
      roundInput,
      result,
      error: description.error,
      published: description.published,
      unreadSignals: description.unreadSignals ?? [],
      expired: [...exported.expired],
    }
  }

  /** A large value is kept only as long as the run that has made it, and a child can outlive that run. */
  async #contentOf({ key, run, expired }: ExportedRun, part: string, value: unknown): Promise<unknown> {
    if (!isLargeValue(value)) return value
    try {
      return decode(await this.#load(value, scopeOf(entityName(key), run)))
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== 'NOT_FOUND') throw error
      expired.add(part)
      return null
    }
  }

  async #load(reference: LargeValue, scope: ValueKey): Promise<Uint8Array> {
    const { item, key } = reference.$largeValue
    if (item === undefined) return this.#storage.load(reference, scope)
    const name = JSON.stringify([rootNameOf(scope), key])
    if (this.#lastList?.name !== name) this.#lastList = { name, items: await this.#storage.loadItems(reference, scope) }
    const bytes = this.#lastList.items[item]
    if (bytes === undefined) throw new HoldfastError('NOT_FOUND', `the large value has no item ${item}`)
    return bytes
  }
}

function dateOf(ms: number | undefined): Date | null {
  return ms === undefined ? null : new Date(ms)
}
