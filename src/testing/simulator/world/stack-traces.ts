import { sep } from 'node:path'
import { pathToFileURL } from 'node:url'

const NODE_INTERNAL_FRAME = /\n {4}at [^\n]*\bnode:internal\/[^\n]*/g

let users = 0
let original: typeof Error.prepareStackTrace

/**
 * While `drive` runs, stack traces name files relative to the working directory, and omit the internals of Node.
 *
 * Hosts store and send the stack traces of failed tasks, and the size of a message affects the simulation. With absolute
 * paths, a seed that fails in CI would give another run in a checkout whose path has another length.
 */
export async function withPortableStackTraces<T>(drive: () => Promise<T>): Promise<T> {
  if (users++ === 0) replaceFormatter()
  try {
    return await drive()
  } finally {
    if (--users === 0) Error.prepareStackTrace = original
  }
}

function replaceFormatter(): void {
  original = Error.prepareStackTrace
  // A test runner's own formatter applies source maps, so it still does the formatting.
  const format = original ?? ((error, frames) => [String(error), ...frames].join('\n    at '))
  const directory = process.cwd() + sep
  const url = pathToFileURL(directory).href
  Error.prepareStackTrace = (error, frames) => {
    const stack: unknown = format(error, frames)
    if (typeof stack !== 'string') return stack
    return stack
      .replace(NODE_INTERNAL_FRAME, '')
      .replace(/\n {4}at .*/g, (frame) => withoutDirectory(frame.replace(url, ''), directory))
  }
}

/** Only the start of a path counts, because a short directory such as /app/ also occurs inside other paths. */
function withoutDirectory(frame: string, directory: string): string {
  return frame.replace(`(${directory}`, '(').replace(` ${directory}`, ' ')
}
