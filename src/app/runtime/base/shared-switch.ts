import { bestEffort } from '../../../common/base/best-effort.js'
import { processWide } from '../../../common/base/process-wide.js'

/**
 * Keeps a change to the whole process, such as a hook, in place for as long as anybody needs it. `turnOn` makes the
 * change, and returns a function that undoes it. If it throws, the process goes without the change.
 *
 * Returns a function that asks for the change, and whose result must be called once when the need has ended.
 */
export function sharedSwitch(name: string, turnOn: () => () => void): () => () => void {
  const state = processWide(name, { users: 0, turnOff: undefined as (() => void) | undefined })
  const release = () => {
    state.users--
    if (state.users === 0 && state.turnOff !== undefined) bestEffort(state.turnOff)
  }
  return () => {
    if (state.users === 0) state.turnOff = bestEffort(turnOn)
    state.users++
    return release
  }
}

/** Calls `release` once `action` has returned or thrown, and any promise from it has settled. */
export function holdWhile<T>(release: () => unknown, action: () => T): T {
  let result: T | undefined
  try {
    result = action()
    return result
  } finally {
    if (result instanceof Promise) result.then(release, release)
    else release()
  }
}
