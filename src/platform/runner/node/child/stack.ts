import { sdkPaths } from '../../../../app/process/sdk-paths.js'
import { isFrame, isLibraryFrame } from '../../../../app/runtime/base/stack-frames.js'
import { serverRoot } from '../../../../common/process/server-package.js'

/** The folders with Holdfast's own code in a runner's child process. */
export function libraryPaths(): string[] {
  return [...sdkPaths(), `${serverRoot}/dist/src/`, `${serverRoot}/dist/holdfast/`]
}

/** Formats an error without the stack frames of Node.js and Holdfast. */
export function appStackOf(error: Error): string {
  const paths = libraryPaths()
  const lines = String(error.stack ?? error.message).split('\n')
  return lines.filter((line) => !isLibraryFrame(line, paths)).join('\n')
}

/** Like `appStackOf`, but keeps all frames if none is the app's, because the fault may then be Holdfast's. */
export function loggedStackOf(error: Error): string {
  const stack = appStackOf(error)
  return stack.split('\n').some(isFrame) ? stack : String(error.stack)
}
