import type { Handler } from '../../../model/entity/definition.js'
import { type CallStack, isAbove, isSamePlace } from './call-stack.js'

const PATCHED_CALL = /\bpatched\(\s*([^()]*?)\s*\)/g

/** What the patches need from the function's `Execution`. */
interface PatchesDeps {
  /** Returns `liveAnswer` in a live turn, and what the journal says in a replayed one. Marks the turn if that is true. */
  mark(name: string, liveAnswer: boolean): boolean
  /** Whether a step that an earlier turn asked for, in one of the functions at this place, is still open. */
  hasOpenStepAt(place: CallStack): boolean
  warn(message: string): void
}

/** A patch that the run has passed under older code. */
interface OldPatch {
  /** The places that have asked for it. A pass begins at the first. */
  readonly places: CallStack[]
  /** The places of the current pass. */
  readonly passed: Set<CallStack>
  /** How many places the function's own source has. Those in helpers show only when they are reached. */
  readonly placesInSource: number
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
  readonly #old = new Map<string, OldPatch>()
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
    const old = this.#old.get(name)
    if (this.#applied.has(name)) {
      if (old !== undefined) this.#warnOfNewPlace(name, old, placeOf())
      return true
    }
    const call = (this.#callsInTurn.get(name) ?? 0) + 1
    this.#callsInTurn.set(name, call)
    const mayApply = old === undefined || this.#beginsPass(old, placeOf())
    if (this.#deps.mark(call === 1 ? name : `${name}#${call}`, mayApply)) {
      this.#applied.add(name)
      return true
    }
    if (old === undefined) this.#addOld(name, placeOf())
    return false
  }

  /** `marks` are those of a replayed turn. They hold even if the present code has not asked for them in that turn. */
  endTurn(marks: readonly string[] = []): void {
    if (this.#callsInTurn.size > 0) this.#callsInTurn.clear()
    for (const mark of marks) if (!mark.startsWith('#')) this.#applied.add(mark.split('#')[0]!)
  }

  #addOld(name: string, place: CallStack): void {
    this.#old.set(name, { places: [place], passed: new Set([place]), placesInSource: countPlaces(this.#handler, name) })
  }

  /** Notes the place, and returns whether the run has come back to the first one with no pass left unfinished. */
  #beginsPass({ places, passed, placesInSource }: OldPatch, place: CallStack): boolean {
    const known = places.find((each) => isSamePlace(each, place))
    // The first iteration of a loop may have skipped the place at which the others begin.
    if (known === undefined && isAbove(place, places[0]!)) {
      places.unshift(place)
      passed.clear()
    } else if (known === undefined) places.push(place)
    const isComplete = known === places[0] && passed.size >= Math.max(places.length, placesInSource)
    if (isComplete) passed.clear()
    passed.add(known ?? place)
    // Concurrent calls of one function, such as a handler, may be in the middle of their own passes.
    return isComplete && !this.#deps.hasOpenStepAt(place)
  }

  #warnOfNewPlace(name: string, { places }: OldPatch, place: CallStack): void {
    if (places.some((each) => isSamePlace(each, place))) return
    places.push(place)
    const problem = `the patch ${name} became true in a loop, and a helper has now asked for it in another place`
    this.#deps.warn(
      `${problem}; if that place completes the work of earlier iterations, check what they have left undone`,
    )
  }
}

/** Counts the calls of `ctx.patched` for a name in a function's source. */
function countPlaces(handler: Handler, name: string): number {
  const names = [...String(handler).matchAll(PATCHED_CALL)].map(([, argument]) => argument!)
  const literals = names.filter((each) => /^['"`]/.test(each) && each.slice(1, -1) === name)
  if (literals.length > 0) return literals.length
  // The name may be in a constant, so assume that it is the one that is used most.
  const variables = names.filter((each) => !/^['"`]/.test(each))
  return Math.max(0, ...variables.map((variable) => variables.filter((each) => each === variable).length))
}
