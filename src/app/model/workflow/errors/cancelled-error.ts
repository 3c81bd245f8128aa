import { brandClass } from '../../../../common/base/brand.js'
import type { Cancellation, CancelReason } from '../api/types.js'

const CAUSES: Readonly<Record<CancelReason, string>> = {
  race: 'its branch lost a race',
  cancel: 'the run was cancelled',
  timeout: 'the run exceeded its timeout',
  failure: 'the run has failed',
}

/**
 * The rejection of a step that was cancelled, because its run is stopping or its branch has lost `ctx.race`. Catching
 * it does not end the cancellation: later steps reject too, except those in `ctx.nonCancellable`.
 *
 * @example
 * ```ts
 * const trial = workflow('trial', async (ctx, user: string) => {
 *   try {
 *     await ctx.sleep('trial', '30d')
 *   } catch (error) {
 *     if (error instanceof CancelledError) await ctx.nonCancellable(() => ctx.step('bye', () => mail.send(user, 'Bye')))
 *     throw error
 *   }
 * })
 * ```
 */
export class CancelledError extends Error {
  /** The name of the error class. */
  override readonly name = 'CancelledError'
  /** A cancelled run has the same code. */
  readonly code = 'CANCELLED'
  /** The name of the step. */
  readonly step: string
  /** What has cancelled the step. */
  readonly reason: CancelReason
  /** False if the step is known to have had no effect. */
  readonly mayHaveBeenApplied: boolean

  constructor(step: string, { reason, mayHaveBeenApplied }: Cancellation) {
    super(`${step} was cancelled, because ${CAUSES[reason]}`)
    this.step = step
    this.reason = reason
    this.mayHaveBeenApplied = mayHaveBeenApplied
  }
}
brandClass(CancelledError, 'CancelledError')
