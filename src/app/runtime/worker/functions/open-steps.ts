import type { TaskDefinition } from '../../../model/workflow/api/task.js'
import { invalid, isAction, type StepSpec } from '../../../model/workflow/graphs/graph.js'
import { addressOfWait } from '../../../model/workflow/reducers/inbox.js'
import { takesSignals } from '../../../model/workflow/state/step-groups.js'
import { unhandledFailure, WARNINGS_MAX } from '../../../model/workflow/steps/function-steps.js'
import type { Branch, Scope } from './scopes.js'
import type { StepPromise } from './step-promise.js'

const BRANCH_ADVICE =
  'await every branch, as in await Promise.all(items.map(async …)) instead of items.forEach(async …)'
const RACE_ADVICE = 'use ctx.race instead of Promise.race, or give the wait a timeout instead of racing it'

/** Only an inline step has a `body`. */
export interface OpenStep {
  readonly name: string
  readonly spec: StepSpec
  readonly scope: Scope
  readonly promise: StepPromise
  body: TaskDefinition | undefined
  /** The step has lost a race, and its outcome is yet to come. */
  isCancelled: boolean
}

/**
 * The open steps of an execution. It also notices when the function is about to lose an outcome. For example, after
 * `Promise.race([waitForSignal('a'), sleep(…)])` has timed out, the wait is still open, and would swallow the next signal.
 */
export class OpenSteps {
  readonly #byName = new Map<string, OpenStep>()
  /** The open wait for each address. */
  readonly #listeners = new Map<string, OpenStep>()
  /** For each address, the last step that has received a signal. */
  readonly #lastReceivers = new Map<string, OpenStep>()
  /** The waits that nothing had awaited when they received their signals. */
  readonly #unawaited: OpenStep[] = []
  /** The steps that had no handler when they failed. The function may still await them. */
  readonly #failures: { readonly step: OpenStep; readonly error: unknown; readonly message: string }[] = []
  readonly #warn: (message: string) => void

  constructor(warn: (message: string) => void) {
    this.#warn = warn
  }

  get hasListeners(): boolean {
    return this.#listeners.size > 0
  }

  /** The open waits for signals. */
  get waits(): OpenStep[] {
    return [...this.#listeners.values()]
  }

  get size(): number {
    return this.#byName.size
  }

  /** Whether a return must not end the run yet, because a step is non-cancellable, or its cancellation is under way. */
  get hasCleanup(): boolean {
    for (const { spec, isCancelled } of this.#byName.values()) if (isCancelled || spec.isNonCancellable) return true
    return false
  }

  get(name: string): OpenStep | undefined {
    return this.#byName.get(name)
  }

  waitsFor(address: string): boolean {
    return this.#listeners.has(address)
  }

  /** Whether a branch has open steps, such as those of its cleanup. */
  hasStepsIn(branch: Branch): boolean {
    for (const { scope } of this.#byName.values()) if (scope.enclosing.includes(branch)) return true
    return false
  }

  add(step: OpenStep): void {
    if (takesSignals(step) && !step.isCancelled) {
      this.expectNoWaitFor(step.spec)
      this.#listeners.set(addressOfWait(step.spec), step)
    }
    this.#byName.set(step.name, step)
    for (const { steps } of step.scope.branches) steps.add(step.name)
  }

  remove(step: OpenStep, { hasSignal }: { hasSignal: boolean }): void {
    this.#byName.delete(step.name)
    for (const { steps } of step.scope.branches) steps.delete(step.name)
    if (!takesSignals(step) || step.isCancelled) return
    this.#listeners.delete(addressOfWait(step.spec))
    if (hasSignal && !step.promise.isHandled) this.#unawaited.push(step)
    if (hasSignal) this.#lastReceivers.set(addressOfWait(step.spec), step)
  }

  noteFailure(step: OpenStep, failure: { error: unknown; message: string }): void {
    if (!step.promise.isHandled) this.#failures.push({ step, ...failure })
  }

  /** The errors of the failed steps that needed a handler, and that the function has not used at all. */
  get ignoredErrors(): unknown[] {
    const ignored = this.#failures.filter(({ step }) => needsHandler(step) && !step.promise.isHandled)
    return ignored.map(({ error }) => error)
  }

  /** Whether an open step may yet fail without a handler. See `UnhandledPromises` for `hasFloating`. */
  mayFailUnhandled({ hasFloating }: { hasFloating: boolean }): boolean {
    const isAtRisk = (step: OpenStep) => !step.isCancelled && (hasFloating || !step.promise.isHandled)
    return this.#byName.values().some((step) => needsHandler(step) && isAtRisk(step))
  }

  /** Describes the failures that Node.js would have reported as unhandled rejections. */
  unhandledFailures(): string[] {
    const unhandled = this.#failures.filter(({ step }) => !step.promise.isHandled)
    return unhandled.slice(0, WARNINGS_MAX).map(({ step, message }) => unhandledFailure(step.name, message))
  }

  /** Describes the signals that went to waits which had lost `Promise.race`, or which nothing has awaited. */
  ignoredSignals(): string[] {
    const losers = [...this.#lastReceivers.values()].filter(({ promise }) => promise.isIgnored)
    const unawaited = this.#unawaited.filter(({ promise }) => !promise.isHandled)
    return [...losers.map(ignoredSignal), ...unawaited.map(unawaitedSignal)].slice(0, WARNINGS_MAX)
  }

  /**
   * Called when the function has returned. Describes a concurrent async call that still waits for a step, and so will
   * never continue. `newSteps` are those that the function has asked for since it received its last outcome.
   *
   * It is certainly a mistake if the branch awaits a new action, as after `items.forEach(async …)`. Other cases may be
   * intended: an older step may belong to the loser of a race, and a timer or a `then` callback may implement a
   * timeout.
   */
  abandonedBranch(newSteps: ReadonlySet<string>): { message: string; isMistake: boolean } | null {
    // An older timer counts only if it is awaited directly. For other steps, a `then` callback is enough.
    const waiting = [...this.#byName.values()]
      .filter(({ spec }) => isAction(spec) || spec.type === 'timer')
      .filter(({ name, spec, promise }) =>
        newSteps.has(name) || isAction(spec) ? promise.isObserved : promise.isAwaited,
      )
    const forgotten = waiting.find(
      ({ name, spec, promise }) => newSteps.has(name) && isAction(spec) && promise.isAwaited,
    )
    const step = forgotten ?? waiting[0]
    if (step === undefined) return null
    const problem = `the function has returned while a branch of it awaits the step ${step.name}`
    if (step === forgotten)
      return { message: `${problem}, and would never continue; ${BRANCH_ADVICE}`, isMistake: true }
    return {
      message: `${problem}, and will not continue; unless it has lost a race, ${BRANCH_ADVICE}`,
      isMistake: false,
    }
  }

  /**
   * Refuses a second wait, or a handler, for a signal that has an open wait. A wait must not just share the first, as this
   * case shows: a loop races a new wait against a timer each time. A signal that came between two races would go to the
   * old wait, and never be seen.
   */
  expectNoWaitFor(spec: Omit<StepSpec, 'inputs'>): void {
    const address = addressOfWait(spec)
    const earlier = this.#listeners.get(address)
    const lastReceiver = this.#lastReceivers.get(address)
    if (earlier !== undefined) throw invalid(`an earlier wait for this signal is still open; ${RACE_ADVICE}`)
    if (!lastReceiver?.promise.isIgnored) return
    // This is only a guess, because the function may yet await the earlier wait.
    this.#warn(ignoredSignal(lastReceiver))
    this.#lastReceivers.delete(address)
  }
}

/** Children may outlive their parent, and their own runs show their failures. */
export function needsHandler({ spec }: OpenStep): boolean {
  return isAction(spec) && spec.type !== 'child' && spec.type !== 'map'
}

function ignoredSignal({ spec }: OpenStep): string {
  return `the signal ${spec.target} went to an earlier wait that had lost a race, so the function may have missed it; ${RACE_ADVICE}`
}

function unawaitedSignal({ spec }: OpenStep): string {
  return `the signal ${spec.target} went to a wait that nothing has awaited; await it, or use ctx.onSignal`
}
