import type { Handler } from '../../../model/entity/definition.js'
import { type CallStack, isAbove, isSamePlace } from './call-stack.js'

const PATCHED_CALL = /\bpatched\(\s*([^()]*?)\s*\)/g

/**
 * What it means that a run has reached a place:
 *
 * - `beginsPass`: it is back at the first place, and has finished all earlier passes.
 * - `continuesPass`: the place is the next one of a pass.
 * - `repeats`: the run is in a loop, but an earlier pass may be unfinished.
 */
export type Visit = 'beginsPass' | 'continuesPass' | 'repeats'

interface LaterPlace {
  readonly stack: CallStack
  /** The number of passes that have begun, and have not come here yet. */
  unfinishedPasses: number
}

/**
 * The places at which a function asks for one patch (decision 0185). A *pass* goes through all of them, and begins at the
 * one that the run has reached first. Passes may overlap: a loop that handles events may reserve two orders at one place,
 * before it ships the first at another.
 */
export class PatchPlaces {
  readonly #first: CallStack
  readonly #later: LaterPlace[] = []
  /** How many places the function's own source has. Those in helpers show only when they are reached. */
  readonly #countInSource: number
  #passes = 1
  /**
   * A later place is above the first one in the code. Either a pass goes around the end of a loop, or the loop's first
   * iteration has skipped that place. These look the same, and their passes begin at different places.
   */
  #isAmbiguous = false

  constructor(first: CallStack, countInSource: number) {
    this.#first = first
    this.#countInSource = countInSource
  }

  has(stack: CallStack): boolean {
    return isSamePlace(this.#first, stack) || this.#findLater(stack) !== undefined
  }

  visit(stack: CallStack): Visit {
    if (isSamePlace(this.#first, stack)) return this.#visitFirst()
    const place = this.#findLater(stack) ?? this.#add(stack)
    if (place.unfinishedPasses === 0) return 'repeats'
    place.unfinishedPasses--
    return 'continuesPass'
  }

  #visitFirst(): Visit {
    const hasSeenAll = 1 + this.#later.length >= this.#countInSource
    const hasFinishedAll = this.#later.every(({ unfinishedPasses }) => unfinishedPasses === 0)
    this.#passes++
    for (const place of this.#later) place.unfinishedPasses++
    return hasSeenAll && hasFinishedAll && !this.#isAmbiguous ? 'beginsPass' : 'repeats'
  }

  #findLater(stack: CallStack): LaterPlace | undefined {
    return this.#later.find((each) => isSamePlace(each.stack, stack))
  }

  #add(stack: CallStack): LaterPlace {
    const place = { stack, unfinishedPasses: this.#passes }
    this.#later.push(place)
    this.#isAmbiguous ||= isAbove(stack, this.#first)
    return place
  }
}

/** Counts the calls of `ctx.patched` for a name in a function's source. */
export function countPlaces(handler: Handler, name: string): number {
  const names = [...String(handler).matchAll(PATCHED_CALL)].map(([, argument]) => argument!)
  const literals = names.filter((each) => /^['"`]/.test(each) && each.slice(1, -1) === name)
  // Any constant may hold the name, so assume that the one which is used most does. Too high a count only delays a patch.
  const constants = names.filter((each) => !/^['"`]/.test(each))
  const uses = constants.map((constant) => constants.filter((each) => each === constant).length)
  return literals.length > 0 ? literals.length : Math.max(0, ...uses)
}
