/**
 * Tells a runner whether its host is working on one input, such as a task or an HTTP request. If the host crashes
 * meanwhile, the runner blames that input and not the release. Otherwise a client that can crash a host could make a
 * good release look broken (decision 0048).
 */
import { writeSync } from 'node:fs'
import type { HandlerScope } from '../runtime/base/ports.js'

/** Whether the code runs for one task, which has a `job`, or for one HTTP request, which sets `keepsCallerContext`. */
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
