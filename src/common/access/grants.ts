/** Works out which permission a user lacks, and the command that grants it. */
import { APP_ROWS_SPAN } from '../base/app-keys.js'
import { HoldfastError } from '../base/errors.js'
import { formatKey } from '../base/format-key.js'
import type { Key } from '../base/ids.js'
import { quoteForShell } from '../base/shell.js'
import { contains, overlaps } from '../base/span.js'
import { type KeyPermission, type KeyVerb, parseKeyPermission } from './permissions.js'

const KEY_LENGTH_MAX = 200
const KEY_DENIAL = /^the (user \S+|app) lacks the permission (read|write) on /

export function grantCommand(user: string, permissions: readonly string[]): string {
  return `holdfast user grant ${[user, ...permissions].map(quoteForShell).join(' ')}`
}

/**
 * Parses a permission that a message may tell an operator to grant, or returns null. The internal rows of apps are
 * excluded, because whoever writes them can deploy code. So are characters that could disguise the command.
 */
function parseDataPermission(text: string): KeyPermission | null {
  const parsed = /[\p{C}`]/u.test(text) ? null : parseKeyPermission(text)
  return parsed === null || overlaps(parsed.span, APP_ROWS_SPAN) ? null : parsed
}

/** Whether an app may list a permission in `defineApp`. None of these lets it deploy code, or change users or the cluster. */
export function isDeclarable(text: string): boolean {
  const concernsApp = /^(call|view|inspect|repair):\w[\w.-]*\/(\w[\w.-]*|\*)$/.test(text)
  return concernsApp || text === 'monitor' || parseDataPermission(text) !== null
}

/** Returns the permission on a key and its siblings, such as `read:["cart",*]`, or null if there is no safe one. */
export function suggestPermission(verb: KeyVerb, key: Key): string | null {
  const text = `${verb}:${patternOf(JSON.parse(formatKey(key)))}`
  const parsed = text.length > KEY_LENGTH_MAX ? null : parseDataPermission(text)
  return parsed !== null && contains(parsed.span, key) ? text : null
}

function patternOf(key: string | unknown[]): string {
  if (typeof key === 'string') return key.replace(/([/:]).*/s, '$1*')
  const [first] = key
  if (Array.isArray(first)) return `[[${JSON.stringify(first[0])},*]]`
  // A tag such as "$table" is shared by everybody, and the name follows it.
  const isTag = typeof first === 'string' && first.startsWith('$')
  return `${JSON.stringify(key.slice(0, isTag ? 2 : 1)).slice(0, -1)},*]`
}

/** The error for a call on a key, or on a span that starts at it. `missing` lists what would allow the call. */
export function keyDenial(denied: {
  user: string
  verb: KeyVerb
  subject: 'the key' | 'the whole span from'
  key: Key
  missing: readonly string[]
}): HoldfastError {
  const { user, verb, subject, key, missing } = denied
  const shown = formatKey(key).slice(0, KEY_LENGTH_MAX).toWellFormed()
  const advice = missing.length === 0 ? '' : `; to allow this, run \`${grantCommand(user, missing)}\``
  const message = `the user ${user} lacks the permission ${verb} on ${subject} ${shown}${advice}`
  return new HoldfastError('PERMISSION_DENIED', message)
}

/** Recognizes a `keyDenial` at the client, which receives only its code and message, and its twin in development. */
export function isKeyDenial(error: unknown): boolean {
  return error instanceof HoldfastError && error.code === 'PERMISSION_DENIED' && KEY_DENIAL.test(error.message)
}
