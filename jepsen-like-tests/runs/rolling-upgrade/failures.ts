import { messageOf } from '../../runner/command.js'

/** Receives what fails for the users of the apps. Nothing may, so the first failure ends the test. */
export class Failures {
  /** Resolves with the description of the first failure. */
  readonly first: Promise<string>
  /** What the operator is doing. */
  step = ''
  #resolve = (_description: string) => {}

  constructor() {
    this.first = new Promise((resolve) => {
      this.#resolve = resolve
    })
  }

  add(what: string, error: unknown): void {
    this.#resolve(`${this.step}: ${what} failed: ${messageOf(error)}`)
  }

  async attempt(what: string, action: () => Promise<unknown>): Promise<void> {
    await action().catch((error: unknown) => this.add(what, error))
  }
}
