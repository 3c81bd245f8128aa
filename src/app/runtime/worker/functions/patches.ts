/** Begins the mark of a turn whose code had a patch. The name of the patch follows. */
const MARK_PREFIX = '#patch:'

/**
 * Implements `ctx.patched(name, subject)` for one execution of a workflow function (decision 0185).
 *
 * A subject, such as an order id, always gets the same answer: true if the code had the patch in the turn that first
 * asked about that subject. To let a replay know that, each live turn gets a mark for every patch that the function has
 * asked about so far.
 */
export class Patches {
  /** The answers by name and subject. */
  readonly #answers = new Map<string, Map<string, boolean>>()
  readonly #alwaysTrue: Set<string>
  readonly #callsInTurn = new Map<string, number>()

  /** The patches in `unmarked` are always true. That is for runs which took the new path before `ctx.patched` guarded it. */
  constructor(unmarked: readonly string[]) {
    this.#alwaysTrue = new Set(unmarked)
  }

  /** The patches that are false for some subject. A replay needs their old paths. */
  get old(): string[] {
    return [...this.#answers].filter(([, answers]) => [...answers.values()].includes(false)).map(([name]) => name)
  }

  /** The marks for a live turn. */
  get marks(): string[] {
    return [...this.#answers.keys()].map((name) => MARK_PREFIX + name)
  }

  /** `recorded` has the marks of the turn that is being replayed, and is null in a live turn. */
  isApplied(name: string, subject: string, recorded: readonly string[] | null): boolean {
    if (recorded !== null) this.#followLegacyMark(name, recorded)
    if (this.#alwaysTrue.has(name)) return true
    const answers = this.#answers.get(name) ?? new Map<string, boolean>()
    const answer = answers.get(subject) ?? (recorded === null || recorded.includes(MARK_PREFIX + name))
    answers.set(subject, answer)
    this.#answers.set(name, answers)
    return answer
  }

  endReplayedTurn(recorded: readonly string[]): void {
    this.#callsInTurn.clear()
    // A mark without a leading "#" is from Holdfast 0.5, and holds even if the code has not asked for it in this turn.
    for (const mark of recorded) if (!mark.startsWith('#')) this.#alwaysTrue.add(mark.split('#')[0]!)
  }

  /**
   * Holdfast 0.5 marked the first call that returned true, as all later ones then did: `name`, or `name#2` for a turn's
   * second call.
   */
  #followLegacyMark(name: string, recorded: readonly string[]): void {
    const call = (this.#callsInTurn.get(name) ?? 0) + 1
    this.#callsInTurn.set(name, call)
    if (recorded.includes(call === 1 ? name : `${name}#${call}`)) this.#alwaysTrue.add(name)
  }
}
