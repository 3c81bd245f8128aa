/** Collects what checkers report. The first violation ends the run, as nothing after it is meaningful. */
export class Violations {
  readonly #found: string[] = []
  readonly #onFirst: () => void
  #isWaived = false

  constructor(onFirst: () => void) {
    this.#onFirst = onFirst
  }

  get found(): readonly string[] {
    return this.#found
  }

  /** Reports `message` unless `holds` is true. Returns `holds`. */
  require(holds: boolean, message: () => string): boolean {
    if (!holds && !this.#isWaived) this.report(message())
    return holds
  }

  /** Disables `require`. Direct calls to `report` still count, such as node failures and a test's own checks. */
  waive(): void {
    this.#isWaived = true
  }

  report(message: string): void {
    this.#found.push(message)
    if (this.#found.length === 1) this.#onFirst()
  }
}
