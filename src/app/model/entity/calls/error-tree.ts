/** Decides which parts of a thrown value are recorded, wherever an app stores or logs an error. */

const DEPTH_MAX = 3
const MEMBERS_MAX = 10
/** The limit on the causes of all members together. */
const MEMBER_CAUSES_MAX = 10

/** A thrown value, with the errors that it refers to. */
export interface ErrorTree {
  readonly error: unknown
  readonly cause?: ErrorTree
  /** The first entries of `errors`, as in an `AggregateError`, or the two errors of a `SuppressedError`. */
  readonly members: readonly ErrorTree[]
  /** The number of the other entries. */
  readonly omitted: number
}

/** Follows `cause` and `errors`, three levels deep and to at most ten members in all. It never throws, or loops. */
export function errorTreeOf(thrown: unknown): ErrorTree {
  let membersLeft = MEMBERS_MAX
  let memberCausesLeft = MEMBER_CAUSES_MAX
  const visit = (error: unknown, ancestors: readonly unknown[], isInMember: boolean): ErrorTree => {
    const path = [...ancestors, error]
    const isLeaf = ancestors.length === DEPTH_MAX
    const { count, entries } = membersOf(error, isLeaf ? 0 : membersLeft)
    const included = entries.filter((member) => member !== undefined && !path.includes(member))
    membersLeft -= included.length
    const members = included.map((member) => visit(member, path, true))
    const tree = { error, members, omitted: count - members.length }
    const cause = propertyOf(error, 'cause')
    if (cause === undefined || isLeaf || path.includes(cause) || (isInMember && memberCausesLeft === 0)) return tree
    if (isInMember) memberCausesLeft--
    return { ...tree, cause: visit(cause, path, isInMember) }
  }
  return visit(thrown, [], false)
}

/** Returns undefined if a getter or a proxy throws, so that one bad property does not hide the others. */
export function propertyOf(error: unknown, name: string): unknown {
  try {
    return Object(error)[name]
  } catch {
    return undefined
  }
}

/** Returns the lines of a thrown value's stack trace that are frames. Lines of its message that look so are left out. */
export function stackFramesOf(error: unknown): string[] {
  const stack = propertyOf(error, 'stack')
  if (typeof stack !== 'string') return []
  return withoutFalseFrames(stack, propertyOf(error, 'message'))
    .split('\n')
    .filter((line) => line.startsWith('    at '))
}

/** Removes an error's message from its stack trace if it has lines that look like frames. It may quote a visitor's input. */
export function withoutFalseFrames(stack: string, message: unknown): string {
  return typeof message === 'string' && message.includes('\n    at ') ? stack.replace(message, '') : stack
}

/** Formats the descriptions of an error's members, to follow its message. */
export function memberList(members: readonly string[], omitted = 0): string {
  const parts = omitted > 0 ? [...members, `${omitted} more`] : members
  return parts.length === 0 ? '' : ` [${parts.join('; ')}]`
}

function membersOf(error: unknown, countMax: number): { count: number; entries: unknown[] } {
  const isSuppressed = propertyOf(error, 'name') === 'SuppressedError'
  const errors = isSuppressed
    ? [propertyOf(error, 'error'), propertyOf(error, 'suppressed')]
    : propertyOf(error, 'errors')
  try {
    if (Array.isArray(errors)) return { count: errors.length, entries: Array.from(errors.slice(0, countMax)) }
  } catch {
    // The list is a proxy, or has a getter that throws.
  }
  return { count: 0, entries: [] }
}
