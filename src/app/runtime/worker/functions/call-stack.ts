/** Tells the places in a program apart by their call stacks. A stack means something only within one process. */

const FRAMES_MAX = 64

interface Frame {
  /** Identifies the function, by where it begins. */
  readonly callee: string
  /** The offset of the call in its file. */
  readonly position: number
}

/** Both lists begin with the innermost frame. `awaiting` has the async functions that wait for the running ones. */
export interface CallStack {
  readonly running: readonly Frame[]
  readonly awaiting: readonly Frame[]
}

/** Returns the stack of the code that has called `boundary`. */
export function callStackOf(boundary: (...args: never[]) => unknown): CallStack {
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder = { stack: [] as NodeJS.CallSite[] }
  try {
    Error.prepareStackTrace = (_, sites) => sites
    Error.stackTraceLimit = FRAMES_MAX
    Error.captureStackTrace(holder, boundary)
    const sites = holder.stack.filter((site) => !site.getFileName()?.startsWith('node:'))
    return {
      running: sites.filter((site) => !site.isAsync()).map(frameOf),
      awaiting: sites.filter((site) => site.isAsync() && !site.isPromiseAll()).map(frameOf),
    }
  } finally {
    Error.prepareStackTrace = prepareStackTrace
    Error.stackTraceLimit = stackTraceLimit
  }
}

/**
 * A function's callers are on the stack only until its first `await`. So the first iteration of a loop has more frames
 * than the later ones, and is the same place all the same.
 */
export function isSamePlace(a: CallStack, b: CallStack): boolean {
  if (firstDifference(a.running, b.running) !== undefined) return false
  return a.running.length !== b.running.length || firstDifference(a.awaiting, b.awaiting) === undefined
}

/** Whether one function leads to both places, and to `a` from an earlier line than to `b`. */
export function isAbove(a: CallStack, b: CallStack): boolean {
  const others = framesOf(b)
  for (const { callee, position } of framesOf(a)) {
    const other = others.find((each) => each.callee === callee)
    if (other !== undefined && other.position !== position) return position < other.position
  }
  return false
}

/** Whether `stack` passes through one of the functions that are running at `place`. */
export function sharesFunction(stack: CallStack, place: CallStack): boolean {
  return framesOf(stack).some(({ callee }) => place.running.some((frame) => frame.callee === callee))
}

function framesOf({ running, awaiting }: CallStack): Frame[] {
  return [...running, ...awaiting]
}

/** Compares as many frames as both lists have. */
function firstDifference(a: readonly Frame[], b: readonly Frame[]): Frame | undefined {
  return a
    .slice(0, b.length)
    .find(({ callee, position }, at) => callee !== b[at]!.callee || position !== b[at]!.position)
}

function frameOf(site: NodeJS.CallSite): Frame {
  const callee = `${site.getFileName()}:${site.getEnclosingLineNumber()}:${site.getEnclosingColumnNumber()}`
  return { callee, position: site.getPosition() }
}
