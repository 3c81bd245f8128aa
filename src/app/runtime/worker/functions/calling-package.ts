import { callSites } from './call-sites.js'
import type { AnyFunction } from './surroundings.js'

const FRAMES_MAX = 32
const PACKAGE_IN_PATH = /node_modules[\\/]((?:@[^\\/]+[\\/])?[^\\/]+)(?!.*node_modules[\\/])/

/**
 * Returns the package through which the program has called `wrapper`, or '' if it has called it itself. That is the
 * outermost one, so that two packages are told apart even if both use a third.
 */
export function callingPackage(wrapper: AnyFunction): string {
  // Most calls are direct, and one frame is much cheaper than many.
  if (packagesOnStack(wrapper, 1)[0] === '') return ''
  const packages = packagesOnStack(wrapper, FRAMES_MAX)
  const program = packages.indexOf('')
  return (program < 0 ? packages : packages.slice(0, program)).at(-1) ?? ''
}

/** Leaves out the frames of Node.js. */
function packagesOnStack(wrapper: AnyFunction, frames: number): string[] {
  return callSites(wrapper, frames)
    .filter((site) => !site.isAsync())
    .map((site) => site.getFileName() ?? '')
    .filter((file) => file !== '' && !file.startsWith('node:'))
    .map((file) => PACKAGE_IN_PATH.exec(file)?.[1]?.replace('\\', '/') ?? '')
}
