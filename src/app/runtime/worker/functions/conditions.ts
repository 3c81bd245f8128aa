import { AsyncResource } from 'node:async_hooks'
import type { Deadline } from '../../../../common/base/deadline.js'
import { invalid } from '../../../model/workflow/graphs/graph.js'
import { lostBranchOf, type Scope } from './scopes.js'
import type { StepTarget } from './step-target.js'

interface Condition {
  readonly predicate: () => unknown
  readonly deadline: Deadline | undefined
  readonly scope: Scope
  /** The async context of the caller, which includes its scope. */
  readonly context: AsyncResource
  readonly resolve: (holds: boolean) => void
  readonly reject: (error: unknown) => void
  /** Null during the turn that has made the condition. */
  step: string | null
}

/**
 * The open calls of `ctx.condition`. One that does not hold by the end of its turn becomes a step, which gives it a
 * timer and lets the run cancel it.
 */
export class Conditions {
  readonly #target: StepTarget
  readonly #open = new Set<Condition>()

  constructor(target: StepTarget) {
    this.#target = target
  }

  /** Like `OpenSteps.hasCleanup`, but it includes the conditions that are not steps yet. */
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

  /** Ends only the oldest condition that holds, because the code after it may make the others false again. */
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

  #maybeSettle({ predicate, context, resolve, reject }: Condition): boolean {
    try {
      const holds = context.runInAsyncScope(predicate)
      if (!holds) return false
      this.#target.guard('condition', () => {
        if (holds instanceof Promise) throw invalid('the predicate returned a promise; it must only read variables')
        resolve(true)
      })
    } catch (error) {
      reject(error)
    }
    return true
  }

  #addStep(condition: Condition): void {
    const { name, promise } = this.#target.addStep(
      { type: 'condition', target: 'condition', ...condition.deadline },
      [],
    )
    condition.step = name
    void promise.then(() => condition.resolve(false), condition.reject).then(() => this.#open.delete(condition))
  }
}
