import { dirname } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HoldfastError } from '../base/errors.js'

/**
 * The folder of the SDK's package. It is found by name, because this module may have been bundled.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` in an application's bundle that cannot reach the package.
 */
export function packageRoot(): string {
  try {
    // A CommonJS bundle has no import.meta.url. It can still make calls, so this must not run when the module loads.
    return dirname(nodeRequire().resolve('holdfast/package.json'))
  } catch (cause) {
    const problem = 'a host runs files of the package holdfast, which this bundle cannot find'
    const advice = 'keep the package out of the bundle, as with --external:holdfast, and install it beside the bundle'
    throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`, { cause })
  }
}

/**
 * Locates a compiled module that only hosts load, such as `'app/process/watchdog-worker'`. A bundler does not follow this
 * reference, so a caller's bundle needs neither the module nor its packages. List the module in tools/lib/packages.mjs.
 */
export function hostModuleUrl(name: string): URL {
  return pathToFileURL(`${packageRoot()}/dist/src/${name}.js`)
}

/** Bundlers recognize an imported `createRequire`, and make its `resolve` return their own module ids. */
function nodeRequire(): NodeJS.Require {
  return process.getBuiltinModule('node:module').createRequire(import.meta.url)
}

export function packageVersion(): string {
  return (nodeRequire()('holdfast/package.json') as { version: string }).version
}
