/** Checks that changed code can still receive the signals that a run has acknowledged and not read (decision 0226). */
import type { RunSchemas } from '../../../model/workflow/api/run-schemas.js'
import { hiddenHandlerProblem } from '../../../model/workflow/reducers/inbox.js'
import type { QueuedSignal } from '../../../model/workflow/state/run.js'
import { invalidStoredValue } from './divergence.js'
import { type Fault, faultError } from './execution.js'
import { parseStored } from './received-values.js'

/** Returns a fault if a patch hides the handler of a queued signal. Both lists hold results of `addressKey`. */
export function hiddenSignalFault({ queued, hidden }: Record<'queued' | 'hidden', readonly string[]>): Fault | null {
  const address = hidden.find((each) => queued.includes(each))
  if (address === undefined) return null
  return diverged(
    `the function has diverged: it would ignore a queued signal, because ${hiddenHandlerProblem(address)}`,
  )
}

/** Returns a fault if the code's schemas do not accept one of the signals. */
export function invalidSignalFault(signals: readonly QueuedSignal[], schemas: RunSchemas | undefined): Fault | null {
  if (schemas === undefined || schemas.signals.size === 0) return null
  for (const { name, value, origin, at } of signals) {
    const schema = schemas.signals.get(name)
    if (schema === undefined) {
      const problem = `the signal ${name} is queued, but the code does not declare it`
      return diverged(`${problem}. Keep it in the option signals, or raise the function's version`)
    }
    try {
      parseStored(`the queued signal ${name}`, schema, value, origin ?? { at, isParsed: true })
    } catch (error) {
      return diverged(invalidStoredValue((error as Error).message))
    }
  }
  return null
}

function diverged(message: string): Fault {
  return { type: 'diverged', error: faultError('DivergenceError', message) }
}
