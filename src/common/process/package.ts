import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { HoldfastError } from '../base/errors.js'
import { LIBRARY_VERSION } from '../base/library.js'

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
 *
 * @throws HoldfastError as `expectInstalled` does.
 */
export function hostModuleUrl(name: string): URL {
  expectInstalled(LIBRARY_VERSION)
  return pathToFileURL(`${packageRoot()}/dist/src/${name}.js`)
}

/** Reads the version that the SDK's folder `root` has now. Returns null if it has none, as during an installation. */
export function installedVersion(root: string): string | null {
  const manifest = join(root, 'package.json')
  try {
    return (JSON.parse(readFileSync(manifest, 'utf8')) as { version: string }).version
  } catch (error) {
    if (error instanceof SyntaxError || (error as NodeJS.ErrnoException).code === 'ENOENT') return null
    throw error
  }
}

/**
 * Call this before a process of `version` makes another process or thread load the SDK. After an installation over a
 * running process, that one would silently get another version.
 *
 * @throws HoldfastError `FAILED_PRECONDITION` unless this code and the files on disk both have that version.
 */
export function expectInstalled(version: string): void {
  const root = packageRoot()
  const found = version === LIBRARY_VERSION ? installedVersion(root) : LIBRARY_VERSION
  if (found === version) return
  const problem = `Holdfast ${version} is running, but ${root} now has ${found ?? 'no version'}`
  const advice = 'restart the runner or host, and install each version in a folder of its own'
  throw new HoldfastError('FAILED_PRECONDITION', `${problem}; ${advice}`)
}

/** Bundlers recognize an imported `createRequire`, and make its `resolve` return their own module ids. */
function nodeRequire(): NodeJS.Require {
  return process.getBuiltinModule('node:module').createRequire(import.meta.url)
}

export function packageVersion(): string {
  return (nodeRequire()('holdfast/package.json') as { version: string }).version
}
