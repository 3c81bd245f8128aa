/** Collects what checkers report. The first violation ends the run, as nothing after it is meaningful. */
export class Violations {
  readonly #messages: string[] = []
  readonly #onFirst: () => void
  #checkersDisabled = false

  constructor(onFirst: () => void) {
    this.#onFirst = onFirst
  }

  get messages(): readonly string[] {
    return this.#messages
  }

  /** Reports `message` unless `holds` is true. Returns `holds`. */
  require(holds: boolean, message: () => string): boolean {
    if (!holds && !this.#checkersDisabled) this.report(message())
    return holds
  }

  /** Disables `require`. Direct calls to `report` still count, such as node failures and a test's own checks. */
  disableCheckers(): void {
    this.#checkersDisabled = true
  }

  report(message: string): void {
    this.#messages.push(message)
    if (this.#messages.length === 1) this.#onFirst()
  }
}
