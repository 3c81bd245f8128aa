/**
 * The cancellation scopes of a workflow function (decision 0120). A scope decides what can cancel the steps that are
 * asked for inside it. Each branch of `ctx.race` has one, whose steps are cancelled when another branch wins. Each
 * `ctx.nonCancellable` has one too, which shields its steps from all cancellation from outside.
 *
 * A scope follows the async context, so it includes the steps of helper functions, whichever `ctx` they use.
 */
import { AsyncLocalStorage } from 'node:async_hooks'
import type { LostStep } from '../../../model/workflow/reducers/turn-actions.js'
import { currentTurn, nativeRace } from './globals.js'

export interface Branch {
  /** The names of its open steps, including the steps of nested branches. */
  readonly steps: Set<string>
  hasLost: boolean
  /** Set once it has lost. Nothing in the function awaits this. */
  outcome?: Promise<unknown>
  /**
   * Once a branch has lost, each step that it asks for is refused. This counts them, to stop a branch that keeps
   * asking.
   */
  refusals: number
  /** The steps in it that must be undone if it loses, and whether the run has been told of that loss. */
  readonly compensated: { readonly name: string; isReported: boolean }[]
}

export interface Scope {
  /** The branches that can cancel this code: all around it, up to the nearest `ctx.nonCancellable`. */
  readonly branches: readonly Branch[]
  /** All branches around this code. If one of them loses, the code's steps are compensated. */
  readonly enclosing: readonly Branch[]
  /** Whether the code goes on when the run is cancelled. */
  readonly isNonCancellable: boolean
  /** The code is certain to belong to no loser of the first native races, up to this number. */
  readonly racesBefore?: number | undefined
}

const ROOT: Scope = { branches: [], enclosing: [], isNonCancellable: false }
const scopeStorage = new AsyncLocalStorage<{ readonly owner: Scopes; readonly scope: Scope }>()

export function lostBranchOf({ branches }: Scope): Branch | undefined {
  return branches.find(({ hasLost }) => hasLost)
}

/**
 * A race ignores how its losers end. But if a step of a loser's cleanup fails, and the loser does not catch that, something
 * has been left undone. So this rejects a promise without a handler, which keeps the run from completing.
 */
function maybeExposeFailure(cleanup: Promise<unknown>, branch: Branch): void {
  const promises = currentTurn()?.promises
  if (promises === undefined) return
  const rethrowFailure = (error: unknown) => {
    if (promises.failureBehind(error) !== undefined) throw error
  }
  // The branch may lose while its cleanup is running.
  void cleanup.catch(() => branch.outcome?.catch(rethrowFailure))
}

export class Scopes {
  /** The number of calls of `nonCancellable` that have not ended. */
  shieldedCalls = 0
  /** The branches that have lost, and may have steps whose compensations are not due yet. */
  readonly #losers = new Set<Branch>()
  readonly #cancel: (steps: readonly string[]) => void

  constructor(cancel: (steps: readonly string[]) => void) {
    this.#cancel = cancel
  }

  get current(): Scope {
    const stored = scopeStorage.getStore()
    // The async context may have been inherited from another execution, whose scope does not apply here.
    return stored?.owner === this ? stored.scope : ROOT
  }

  nonCancellable(body: () => unknown): Promise<unknown> {
    const { branches, enclosing } = this.current
    const outcome = this.#run({ branches: [], enclosing, isNonCancellable: true }, body)
    for (const branch of branches) maybeExposeFailure(outcome, branch)
    this.shieldedCalls++
    const ended = outcome.finally(() => this.shieldedCalls--)
    currentTurn()?.promises?.noteFloating(ended)
    return ended
  }

  /**
   * Settles like the first branch to end. The steps of the losers are cancelled before the caller continues, so that it
   * can at once wait for a signal that a loser was waiting for.
   */
  async race(bodies: readonly (() => unknown)[]): Promise<unknown> {
    const outer = this.current
    const entrants = bodies.map((body) => {
      const branch: Branch = { steps: new Set(), hasLost: false, refusals: 0, compensated: [] }
      const scope = { ...outer, branches: [...outer.branches, branch], enclosing: [...outer.enclosing, branch] }
      return { branch, outcome: this.#run(scope, body) }
    })
    const winner = await nativeRace(entrants.map((each) => Promise.allSettled([each.outcome]).then(() => each)))
    const losers = entrants.filter((each) => each !== winner)
    for (const { branch, outcome } of losers) {
      branch.hasLost = true
      branch.outcome = outcome
      this.#losers.add(branch)
    }
    this.#cancel(losers.flatMap(({ branch }) => [...branch.steps]))
    return winner.outcome
  }

  addCompensated(name: string, { enclosing }: Scope): void {
    for (const branch of enclosing) {
      branch.compensated.push({ name, isReported: false })
      if (branch.hasLost) this.#losers.add(branch)
    }
  }

  /** Returns what the run has yet to learn about the compensated steps of losers. Call it at the end of each turn. */
  takeLostSteps(hasOpenSteps: (branch: Branch) => boolean): LostStep[] {
    const lost: LostStep[] = []
    for (const branch of this.#losers) {
      const isDue = branch.compensated.length === 0 || !hasOpenSteps(branch)
      for (const step of branch.compensated) {
        if (isDue || !step.isReported) lost.push({ name: step.name, isDue })
        step.isReported = true
      }
      if (!isDue) continue
      branch.compensated.length = 0
      this.#losers.delete(branch)
    }
    return lost
  }

  #run(scope: Scope, body: () => unknown): Promise<unknown> {
    const racesBefore = currentTurn()?.races?.countRacesBefore() ?? this.current.racesBefore
    return scopeStorage.run({ owner: this, scope: { ...scope, racesBefore } }, async () => await body())
  }
}
