import type { Call, EntityMachine } from '../../../model/entity/machine.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { functionTaskId, isTask, taskId } from '../../../model/workflow/api/task.js'
import { acceptsGraph, workflowOf } from '../../../model/workflow/definitions/definition.js'
import { formatOfNewRun } from '../../../model/workflow/rows/run-format.js'
import { type BuiltByWorker, missingStartVersionProblem } from '../../../model/workflow/state/parsing.js'
import { keepsRulesOf09, type RunEntityState, type RunState } from '../../../model/workflow/state/run.js'
import { type Failure, unavailable } from '../../base/messages.js'
import { type NewRun, newRunOf, type StartToBuild } from '../../base/new-runs.js'
import type { HeldCalls } from '../../owner/driver.js'
import type { Shard } from '../../owner/shard.js'
import type { Dispatcher } from './dispatcher.js'
import type { WorkerLink } from './task-attempt.js'

/**
 * Starts a run of a workflow version that the run's owner, this host, does not have (decision 0186).
 *
 * Suppose that a deploy has replaced version 1 of a workflow by version 2, and that a caller with the old code still
 * sends an input for version 1. Only the code of version 1 may parse that input and build the run's first steps. So this
 * host looks for a worker that still has version 1:
 *
 * - If there is one, the start is *held*. It waits in this host's memory while the worker builds, and then runs with the
 *   worker's result. The sender only notices a slower reply.
 * - If there is none, the start is *deferred*. It fails with `UNAVAILABLE`, this host keeps nothing of it, and the sender
 *   retries. In a deployed app, a runner meanwhile starts the release that has the version.
 */
export class RemoteStarts {
  readonly #shard: Shard
  readonly #dispatcher: Dispatcher
  /**
   * What workers have built for the held calls. A build depends on the finished run that the call would replace, so
   * `replaces` has the `startedAt` of that run, or is undefined if the id had no run.
   */
  readonly #builds = new WeakMap<Call, { readonly replaces: number | undefined; readonly built: BuiltByWorker }>()
  /** The starts of unused ids whose version this host has. Finding that out decodes the input, so it is done only once. */
  readonly #hostedStarts = new WeakSet<Call>()

  constructor(shard: Shard, dispatcher: Dispatcher) {
    this.#shard = shard
    this.#dispatcher = dispatcher
  }

  /** Returns what a worker has built for the call, unless the id's run has changed since. */
  builtFor(run: RunState | undefined, call: Call): BuiltByWorker | undefined {
    const build = this.#builds.get(call)
    return build?.replaces === run?.startedAt ? build?.built : undefined
  }

  /**
   * Returns the failure that defers the call, or null if the call can run or be held. Only the first call of a request
   * can be held. A later one is deferred even if there is a worker, and is the first call when it is sent again.
   */
  maybeDefer({ key, state }: EntityMachine, call: Call, { canHold }: { canHold: boolean }): Failure | null {
    const start = this.#startNeedingWorker((state as RunEntityState).run, call)
    if (start === undefined) return null
    const hasWorker = this.#requestWorker(start.version) !== undefined
    if (hasWorker && canHold) return null
    // The start of a child run is let through, so that the command rejects it. Its parent then shows why it waits, and
    // can be cancelled meanwhile.
    if (!hasWorker && start.isFromRun) return null
    return unavailable(missingStartVersionProblem(key.shard.type, start.version))
  }

  /**
   * Holds a request whose first call needs a worker's build, and returns whether it did. It calls `resume` when the
   * build has arrived. If the worker cannot be asked, the call is deferred after all.
   */
  maybeHold(id: string, run: RunState | undefined, { calls: [call], respond }: HeldCalls, resume: () => void): boolean {
    if (call === undefined) return false
    const start = this.#startNeedingWorker(run, call)
    if (start === undefined) return false
    const builder = this.#requestWorker(start.version)
    if (builder === undefined) return false
    const { type } = this.#shard.key
    const { input, isParsed, messages, child, version } = start
    const isNew = keepsRulesOf09(formatOfNewRun(this.#shard.definition, start.isFromRun ? child : undefined))
    const encoded = encode({ input, isParsed, keepsRulesOf09: isNew, messages, child } satisfies StartToBuild)
    builder.worker.send({ op: 'build', type, id, task: builder.task, start: encoded }, (reply) => {
      if (reply.type !== 'outcomes') return respond(unavailable(missingStartVersionProblem(type, version)))
      this.#builds.set(call, { replaces: run?.startedAt, built: decode(reply.outcomes[0]!) })
      resume()
    })
    return true
  }

  /** Returns the run that the call would start, if this host cannot build it and no worker has done so yet. */
  #startNeedingWorker(run: RunState | undefined, call: Call): (NewRun & { readonly version: number }) | undefined {
    if (run === undefined && this.#hostedStarts.has(call)) return undefined
    const start = this.builtFor(run, call) === undefined ? newRunOf(call, run) : undefined
    const hosted = workflowOf(this.#shard.definition)
    if (start === undefined) return undefined
    if (start.version === undefined || hosted.hostedVersions.has(start.version)) {
      if (run === undefined) this.#hostedStarts.add(call)
      return undefined
    }
    // A caller may have built the graph itself.
    if (start.graph !== undefined && acceptsGraph(hosted, start.graph)) return undefined
    return { ...start, version: start.version }
  }

  /**
   * Returns a worker that has this version, and the id of the task under which it has it. Workflow functions and `fn`s
   * are tasks, so workers offer them. A graph is not a task, so its start is deferred until the owner has its version.
   */
  #requestWorker(version: number): { worker: WorkerLink; task: string } | undefined {
    const { definition, key } = this.#shard
    const { workflowVersion } = workflowOf(definition)
    // The two kinds of task have different forms of id. The hosted version shows which form this workflow has.
    const idOf = [functionTaskId, taskId].find(
      (id) => isTask(definition) && definition.id === id(key.type, workflowVersion),
    )
    if (idOf === undefined) return undefined
    const task = idOf(key.type, version)
    const worker = this.#dispatcher.requestWorker(task)
    return worker && { worker, task }
  }
}
