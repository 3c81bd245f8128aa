import { HoldfastError } from '../../../../common/base/errors.js'
import type { RunOptions } from './types.js'

/**
 * The workflows whose runs this process serves to their owners. A run without an owner would be closed to the user for
 * whom it was started, so the app's own starts must name one, or say with null that there is none (decision 0177).
 */
export class OwnedWorkflows {
  readonly #names = new Set<string>()

  add(workflow: string): void {
    this.#names.add(workflow)
  }

  /** @throws HoldfastError `INVALID_ARGUMENT` if these options of a start need an owner, and have none. */
  expectOwner(workflow: string, options: RunOptions | undefined): void {
    if (!this.#names.has(workflow) || options?.owner !== undefined) return
    const problem = `${workflow} is exposed, and a run is open only to its owner, but this start names none`
    const advice = 'pass the option owner: the user for whom the run is, or null if it belongs to nobody'
    throw new HoldfastError('INVALID_ARGUMENT', `${problem}; ${advice}`)
  }
}
