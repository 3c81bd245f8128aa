import type { Handler } from '../../../model/entity/definition.js'
import { invalid } from '../../../model/workflow/graphs/graph.js'
import type { CallStack } from './call-stack.js'
import { countPlaces, PatchPlaces } from './patch-places.js'

/** Begins the mark of the turn that has warned of a patch which stays false. */
const HELD_BACK_MARK = '#heldBack:'

/** What the patches need from the function's `Execution`. */
interface PatchesDeps {
  /** Returns `liveAnswer` in a live turn, and what the journal says in a replayed one. Marks the turn if that is true. */
  mark(name: string, liveAnswer: boolean): boolean
  /** Whether a step that an earlier turn asked for, in one of the functions at this place, is still open. */
  hasOpenStepAt(place: CallStack): boolean
  isTurnLive(): boolean
  warn(message: string): void
}

/**
 * Implements `ctx.patched` for one execution of a workflow function (decision 0185).
 *
 * A patch is false in a run that has passed it under older code. It becomes true when that run begins another *pass*,
 * such as the next iteration of a loop. It must not change within a pass: a step that has moved is guarded in two places,
 * and would then run twice or not at all.
 *
 * Only a live turn decides this. The journal has a mark for the call that first returned true, which a replay follows.
 */
export class Patches {
  readonly #handler: Handler
  readonly #deps: PatchesDeps
  readonly #applied: Set<string>
  /** The patches that the run has passed under older code. */
  readonly #old = new Map<string, PatchPlaces>()
  readonly #heldBack = new Set<string>()
  readonly #callsInTurn = new Map<string, number>()

  /** The patches in `unmarked` are true from the start, although the journal does not say so. */
  constructor(handler: Handler, unmarked: readonly string[], deps: PatchesDeps) {
    this.#applied = new Set(unmarked)
    this.#handler = handler
    this.#deps = deps
  }

  /** The patches that have been false in this round. A replay needs their old paths, even if they are true by now. */
  get old(): string[] {
    return [...this.#old.keys()]
  }

  /** The patches for which the run still takes the old path. */
  get pending(): string[] {
    return this.old.filter((name) => !this.#applied.has(name))
  }

  /** `placeOf` returns the caller's stack. It is called only in runs that are older than the patch. */
  isApplied(name: string, placeOf: () => CallStack): boolean {
    const places = this.#old.get(name)
    if (this.#applied.has(name)) {
      if (places !== undefined) this.#expectKnownPlace(name, places, placeOf())
      return true
    }
    if (places === undefined) {
      if (this.#maybeApply(name, true)) return true
      this.#old.set(name, new PatchPlaces(placeOf(), countPlaces(this.#handler, name)))
      return false
    }
    const place = placeOf()
    const visit = places.visit(place)
    // A concurrent call of the same function, such as a handler, may be on its way to a place that is not known yet.
    if (this.#maybeApply(name, visit === 'beginsPass' && !this.#deps.hasOpenStepAt(place))) return true
    this.#maybeWarnOfDelay(name, visit !== 'continuesPass')
    return false
  }

  /** `marks` are those of a replayed turn. They hold even if the present code has not asked for them in that turn. */
  endTurn(marks: readonly string[] = []): void {
    if (this.#callsInTurn.size > 0) this.#callsInTurn.clear()
    for (const mark of marks) if (!mark.startsWith('#')) this.#applied.add(mark.split('#')[0]!)
  }

  /** `isSafe` decides in a live turn. The mark counts the calls of the turn, because earlier ones may have returned false. */
  #maybeApply(name: string, isSafe: boolean): boolean {
    const call = (this.#callsInTurn.get(name) ?? 0) + 1
    this.#callsInTurn.set(name, call)
    const isApplied = this.#deps.mark(call === 1 ? name : `${name}#${call}`, isSafe)
    if (isApplied) this.#applied.add(name)
    return isApplied
  }

  /** Warns once per round that a loop has not got the patch, because its author expects that it has. */
  #maybeWarnOfDelay(name: string, isInLoop: boolean): void {
    if (this.#heldBack.has(name) || !this.#deps.mark(HELD_BACK_MARK + name, isInLoop)) return
    this.#heldBack.add(name)
    const problem = `the patch ${name} is still false in a loop, because earlier work may need its old path`
    const advice =
      "if all its places belong to one iteration, ask once at that iteration's start, and await all its steps"
    this.#deps.warn(`${problem}; ${advice}; otherwise raise the function's version`)
  }

  /** Neither answer is safe at a place that earlier iterations have not reached, because it may finish their work. */
  #expectKnownPlace(name: string, places: PatchPlaces, place: CallStack): void {
    if (places.has(place)) return
    const problem = `the patch ${name} became true in a loop, and is now asked for in another place, so it may be half applied`
    const advice =
      'decide there from your own data which items need the old path, or, if none do, use another name there'
    if (this.#deps.isTurnLive()) throw invalid(`${problem}; ${advice}`)
    places.visit(place)
  }
}
