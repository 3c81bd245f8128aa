/**
 * Keeps the code of a release from starting a host. That is the job of the runner, which supervises the processes of
 * deployed apps.
 */
import { HoldfastError } from '../../common/base/errors.js'

/** It is global, because a release may bring its own copy of this package. */
const IS_RELEASE_PROCESS = Symbol.for('holdfast.releaseProcess')

/** Records that a runner has started this process, to check or to host a release. */
export function markReleaseProcess(): void {
  Reflect.set(globalThis, IS_RELEASE_PROCESS, true)
}

/**
 * A host that a release starts by itself would serve calls while the release is only being checked, and would never be
 * drained by a deploy.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if a runner has started this process.
 */
export function refuseHostInRelease(): void {
  if (!(IS_RELEASE_PROCESS in globalThis)) return
  const advice = 'export the definitions instead of passing them to createApp, and use ctx.app in tasks'
  throw new HoldfastError('INVALID_ARGUMENT', `a deployed app cannot start a host of its own; ${advice}`)
}
