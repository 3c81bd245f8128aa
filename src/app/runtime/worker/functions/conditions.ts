import { AsyncResource } from 'node:async_hooks'
import type { Deadline } from '../../../../common/base/deadline.js'
import { invalid } from '../../../model/workflow/graphs/graph.js'
import type { Handlers } from './handlers.js'
import { lostBranchOf, type Scope } from './scopes.js'
import type { StepTarget } from './step-target.js'

const LATE_ADVICE =
  'use ctx.waitForSignal with this timeout instead of a handler, or let the handler ignore what it gets once ctx.nowMs is past the deadline, and pass timeout: 0 here to test the present'

interface ConditionsDeps extends StepTarget {
  readonly nowMs: number
  readonly refusesMistakesOf09: boolean
  readonly handlers: Pick<Handlers, 'latest'>
}

interface Condition {
  readonly predicate: () => unknown
  readonly deadline: Deadline | undefined
  readonly scope: Scope
  /** The async context of the caller, which includes its scope. */
  readonly context: AsyncResource
  readonly resolve: (holds: boolean) => void
  readonly reject: (error: unknown) => void
  /** The name of the condition's step. Null during the turn that has made the condition. */
  step: string | null
  /** Set if a handler had taken a late message by the end of that turn. From then on, the run keeps the order. */
  doubt?: string | undefined
}

/**
 * The open calls of `ctx.condition(predicate)` in one execution of a workflow function.
 *
 * The predicates are checked whenever the function has nothing left to run in a turn. A condition that does not hold by the
 * end of its first turn becomes a step, which gives it a timer and lets the run cancel it.
 *
 * A condition in a branch that has lost its `ctx.race` is no longer checked, and waits to be cancelled.
 */
export class Conditions {
  readonly #target: ConditionsDeps
  readonly #open = new Set<Condition>()

  constructor(target: ConditionsDeps) {
    this.#target = target
  }

  /**
   * Whether the run must not end yet, because a condition is inside `ctx.nonCancellable`, or awaits its cancellation.
   */
  get hasCleanup(): boolean {
    return [...this.#open].some(({ scope }) => scope.isNonCancellable || lostBranchOf(scope) !== undefined)
  }

  add(predicate: () => unknown, deadline: Deadline | undefined): Promise<boolean> {
    const scope = this.#target.scopes.current
    const context = new AsyncResource('holdfast')
    return new Promise((resolve, reject) => {
      this.#open.add({ predicate, deadline, scope, context, resolve, reject, step: null })
    })
  }

  /**
   * Ends the oldest condition that holds, and returns whether there was one. It ends only one, because the code after
   * that condition may make the others false again.
   */
  maybeWakeOne(): boolean {
    for (const condition of this.#open) {
      if (lostBranchOf(condition.scope) !== undefined || !this.#maybeSettle(condition)) continue
      this.#open.delete(condition)
      if (condition.step !== null) this.#target.closeWait({ name: condition.step, status: 'triggered' })
      return true
    }
    return false
  }

  /** Must be called at the end of each turn. */
  addSteps(): void {
    for (const condition of this.#open) {
      if (condition.step === null)
        condition.context.runInAsyncScope(() => this.#target.guard('condition', () => this.#addStep(condition)))
    }
  }

  /** Calls the predicate. Returns whether the condition has ended, because the predicate holds or has thrown. */
  #maybeSettle(condition: Condition): boolean {
    const { predicate, context, resolve, reject } = condition
    if (condition.step === null) condition.doubt = this.#doubtAbout(condition)
    try {
      const holds = context.runInAsyncScope(predicate)
      if (!holds) return false
      this.#target.guard('condition', () => {
        if (holds instanceof Promise) throw invalid('the predicate returned a promise; it must only read variables')
        if (condition.doubt !== undefined && this.#target.refusesMistakesOf09) throw invalid(condition.doubt)
        resolve(true)
      })
    } catch (error) {
      reject(error)
    }
    return true
  }

  /** A predicate reads only the present. Once a handler has taken a late message, nobody can tell whether it held in time. */
  #doubtAbout({ deadline }: Condition): string | undefined {
    const { name, arrivedAt } = this.#target.handlers.latest
    const dueMs = deadline?.notBefore
    if (dueMs === undefined || dueMs >= Math.min(this.#target.nowMs, arrivedAt)) return undefined
    const problem = `a handler has already taken ${name}, which arrived ${arrivedAt - dueMs} ms after the deadline`
    return `${problem}, so the predicate may not have held in time; ${LATE_ADVICE}`
  }

  #addStep(condition: Condition): void {
    const { name, promise } = this.#target.addStep(
      { type: 'condition', target: 'condition', ...condition.deadline },
      [],
    )
    condition.step = name
    // The step's promise resolves only at the timeout. If the predicate holds first, `maybeWakeOne` closes the step.
    // The second `close` is never called. It shows `UnhandledPromises` that no `await` is missing here.
    const close = () => this.#open.delete(condition)
    void promise.then(() => condition.resolve(false), condition.reject).then(close, close)
  }
}
