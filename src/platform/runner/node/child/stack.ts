import { packageRoot } from '../../../../common/process/package.js'
import { serverRoot } from '../../../../common/process/server-package.js'

const FRAME = /^\s+at /

/** Formats an error without the stack frames of Node.js and Holdfast. */
export function appStackOf(error: Error): string {
  // The SDK's source maps lead to src/.
  const sdk = [`${packageRoot()}/dist/src/`, `${packageRoot()}/src/`]
  const library = [...sdk, `${serverRoot}/dist/src/`, `${serverRoot}/dist/holdfast/`]
  const places = ['node:', '(<anonymous>)', ...library]
  const isInternal = (line: string) => FRAME.test(line) && places.some((place) => line.includes(place))
  const lines = String(error.stack ?? error.message).split('\n')
  return lines.filter((line) => !isInternal(line)).join('\n')
}

/** Like `appStackOf`, but keeps all frames if none is the app's, because the fault may then be Holdfast's. */
export function loggedStackOf(error: Error): string {
  const stack = appStackOf(error)
  return stack.split('\n').some((line) => FRAME.test(line)) ? stack : String(error.stack)
}
