/**
 * Runs a part of a check for an author's mistakes, and returns undefined if it throws. Such a check handles objects
 * that it does not control. If it cannot inspect one, it must stay silent about it, and never fail the author's code
 * (decision 0125).
 */
export function bestEffort<T>(action: () => T): T | undefined {
  try {
    return action()
  } catch {
    return undefined
  }
}
