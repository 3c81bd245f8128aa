import { messageOf } from '../../runner/command.js'

/** Receives what fails for the users of the apps. Nothing may, so the first failure ends the test. */
export class Failures {
  /** Resolves with the description of the first failure. */
  readonly first: Promise<string>
  /** What the operator is doing. */
  step = ''
  readonly #awaited: RegExp | undefined
  #resolve = (_description: string) => {}

  /** With `awaited`, failures that do not match it are only printed. */
  constructor(awaited?: RegExp) {
    this.#awaited = awaited
    this.first = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  add(what: string, error: unknown): void {
    const description = `${this.step}: ${what} failed: ${messageOf(error)}`
    if (this.#awaited?.test(description) === false) console.log(description)
    else this.#resolve(description)
  }

  async attempt(what: string, action: () => Promise<unknown>): Promise<void> {
    await action().catch((error: unknown) => this.add(what, error))
  }
}
