/** Tells a runner whether a crash of its host would be the fault of one input, and not of the release (decision 0132). */
import { writeSync } from 'node:fs'
import type { HandlerScope } from '../runtime/base/ports.js'

/** Whether the code runs for one task or one HTTP request. */
export function handlesOneInput(scope: Pick<HandlerScope, 'job' | 'keepsCallerContext'> | null | undefined): boolean {
  return scope?.job !== undefined || scope?.keepsCallerContext === true
}

/** Writes one byte to the runner's pipe, if there is one. It works in any thread, and the last report counts. */
export function reportInput(runnerFd: number | undefined, isAtFault: boolean): void {
  try {
    if (runnerFd !== undefined) writeSync(runnerFd, Uint8Array.of(Number(isAtFault)))
  } catch {
    // The runner has gone, so nobody is left to count the crash.
  }
}
