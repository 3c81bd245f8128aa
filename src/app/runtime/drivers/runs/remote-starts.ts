import type { Call, EntityMachine } from '../../../model/entity/machine.js'
import { decode, encode } from '../../../model/entity/values/values.js'
import { functionTaskId, isTask, taskId } from '../../../model/workflow/api/task.js'
import { acceptsGraph, workflowOf } from '../../../model/workflow/definitions/definition.js'
import { type BuiltByWorker, missingStartVersionProblem } from '../../../model/workflow/state/parsing.js'
import type { RunEntityState, RunState } from '../../../model/workflow/state/run.js'
import { type Failure, unavailable } from '../../base/messages.js'
import { type NewRun, newRunOf, type StartToBuild } from '../../base/new-runs.js'
import type { HeldCalls } from '../../owner/driver.js'
import type { Shard } from '../../owner/shard.js'
import type { Dispatcher } from './dispatcher.js'
import type { WorkerLink } from './task-attempt.js'

/**
 * Handles the starts of versions that this host lacks, as during a deploy (decision 0186). A worker that has the version
 * parses the input and builds the graph. Until there is one, the sender waits.
 */
export class RemoteStarts {
  readonly #shard: Shard
  readonly #dispatcher: Dispatcher
  /** Each build is valid only while the id has the run that it had then, or still none. */
  readonly #builds = new WeakMap<Call, { readonly replaces: number | undefined; readonly built: BuiltByWorker }>()

  constructor(shard: Shard, dispatcher: Dispatcher) {
    this.#shard = shard
    this.#dispatcher = dispatcher
  }

  builtFor(run: RunState | undefined, call: Call): BuiltByWorker | undefined {
    const build = this.#builds.get(call)
    return build?.replaces === run?.startedAt ? build?.built : undefined
  }

  /** Returns a failure that makes the sender retry, if the call needs a worker, and cannot be held for one. */
  maybeDefer({ key, state }: EntityMachine, call: Call, { canHold }: { canHold: boolean }): Failure | null {
    const start = this.#unbuiltIn((state as RunEntityState).run, call)
    if (start === undefined) return null
    const hasWorker = this.#requestWorker(start.version) !== undefined
    if (hasWorker && canHold) return null
    // The command refuses a child instead. Its parent then shows why it waits, and can be cancelled meanwhile.
    if (!hasWorker && start.isFromRun) return null
    return unavailable(missingStartVersionProblem(key.shard.type, start.version))
  }

  /** Returns true if a worker must build the graph for the first call, and then calls `resume` later. */
  maybeHold(id: string, run: RunState | undefined, { calls: [call], respond }: HeldCalls, resume: () => void): boolean {
    const start = call && this.#unbuiltIn(run, call)
    const builder = start && this.#requestWorker(start.version)
    if (call === undefined || start === undefined || builder === undefined) return false
    const { type } = this.#shard.key
    const { input, messages, child, version } = start
    const encoded = encode({ input, messages, child } satisfies StartToBuild)
    builder.worker.send({ op: 'build', type, id, task: builder.task, start: encoded }, (reply) => {
      if (reply.type !== 'outcomes') return respond(unavailable(missingStartVersionProblem(type, version)))
      this.#builds.set(call, { replaces: run?.startedAt, built: decode(reply.outcomes[0]!) })
      resume()
    })
    return true
  }

  #unbuiltIn(run: RunState | undefined, call: Call): (NewRun & { readonly version: number }) | undefined {
    const start = this.builtFor(run, call) === undefined ? newRunOf(call, run) : undefined
    const hosted = workflowOf(this.#shard.definition)
    if (start?.version === undefined || hosted.hostedVersions.has(start.version)) return undefined
    if (start.graph !== undefined && acceptsGraph(hosted, start.graph)) return undefined
    return { ...start, version: start.version }
  }

  /** Workers have workflow functions and `fn`s, which are tasks too. They do not have graphs. */
  #requestWorker(version: number): { worker: WorkerLink; task: string } | undefined {
    const { definition, key } = this.#shard
    const { workflowVersion } = workflowOf(definition)
    const idOf = [functionTaskId, taskId].find(
      (id) => isTask(definition) && definition.id === id(key.type, workflowVersion),
    )
    if (idOf === undefined) return undefined
    const task = idOf(key.type, version)
    const worker = this.#dispatcher.requestWorker(task)
    return worker && { worker, task }
  }
}
