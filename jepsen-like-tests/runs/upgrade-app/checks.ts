import { messageOf } from '../../runner/command.js'
import type { Caller } from './caller.js'
import type { OpenWork } from './open-work.js'

const MESSAGE_LENGTH_MAX = 600

/** Runs checks and collects their failures, so that one run of the test shows them all. */
export class Checks {
  readonly violations: string[] = []
  readonly #startedAt = performance.now()
  #stage = ''
  #count = 0

  begin(stage: string): void {
    this.#stage = stage
    console.log(`${Math.round((performance.now() - this.#startedAt) / 1_000)} s, ${this.#count} checks: ${stage}`)
  }

  async run(name: string, check: () => Promise<unknown>): Promise<void> {
    this.#count++
    try {
      await check()
    } catch (error) {
      const violation = `${this.#stage}: ${name}: ${messageOf(error).slice(0, MESSAGE_LENGTH_MAX)}`
      console.log(`failed: ${violation}`)
      this.violations.push(violation)
    }
  }

  async forEach(callers: readonly Caller[], name: string, check: (caller: Caller) => Promise<unknown>): Promise<void> {
    const describe = (caller: Caller) => `${name} in ${caller.name}, called by ${caller.installation.build.name}`
    await Promise.all(callers.map((caller) => this.run(describe(caller), () => check(caller))))
  }

  /** Opens or finishes one piece of each kind of work in each caller's app. The batch's name makes their ids unique. */
  async work(
    step: keyof OpenWork,
    kinds: Record<string, OpenWork>,
    callers: readonly Caller[],
    batch: string,
  ): Promise<void> {
    const checks = Object.entries(kinds).map(([kind, work]) =>
      this.forEach(callers, `${step} ${kind} of batch ${batch}`, (caller) =>
        work[step](caller, `${kind}-${batch}-${caller.name}`),
      ),
    )
    await Promise.all(checks)
  }
}
