import { createRequire } from 'node:module'
import { dirname } from 'node:path'
import { HoldfastError } from '../base/errors.js'

/**
 * The folder of the SDK's package. It is found by name, because this module may have been bundled.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` in an application's bundle that cannot reach the package.
 */
export function packageRoot(): string {
  try {
    // A CommonJS bundle has no import.meta.url. It can still make calls, so this must not run when the module loads.
    return dirname(createRequire(import.meta.url).resolve('holdfast/package.json'))
  } catch (cause) {
    const problem = 'a host runs files of the package holdfast, which this bundle cannot find'
    const advice = 'keep the package out of the bundle, as with --external:holdfast, and install it beside the bundle'
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`, { cause })
  }
}

export function packageVersion(): string {
  return (createRequire(import.meta.url)('holdfast/package.json') as { version: string }).version
}
