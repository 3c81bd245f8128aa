/** Compares the permissions that a release needs with those that it declares, and with those of its user. */
import type { CallBody } from '../../../../client/calls/call.js'
import { TABLE_KEY_TAG } from '../../../../client/data/table-keys.js'
import { connect } from '../../../../client/index.js'
import { grantCommand, suggestPermission } from '../../../../common/access/grants.js'
import { type KeyVerb, Permissions, parseKeyPermission } from '../../../../common/access/permissions.js'
import { APP_ROWS_SPAN } from '../../../../common/base/app-keys.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { formatKey } from '../../../../common/base/format-key.js'
import type { Key } from '../../../../common/base/ids.js'
import { contains } from '../../../../common/base/span.js'

const WARNINGS_MAX = 20

/** The release is in order, but an operator must act before it can run. */
export class MissingPermissionsError extends Error {}

interface AppUser {
  readonly name: string
  readonly granted: Permissions
}

/** Returns the user as whom the app runs, or null in a cluster without TLS. */
export async function readAppUser(app: string): Promise<AppUser | null> {
  if (process.env.HOLDFAST_CERTS === undefined) return null
  try {
    const db = await connect()
    const { user, permissions } = await db.auth.whoAmI().finally(() => db.close())
    return { name: user, granted: new Permissions(permissions) }
  } catch (error) {
    if (!(error instanceof HoldfastError && error.code === 'UNAUTHENTICATED')) throw error
    const advice = `If the app has no user yet, run \`${grantCommand(app, [`host:${app}`])}\` as an admin`
    throw new MissingPermissionsError(`the app's certificate was rejected: ${error.message}. ${advice}`)
  }
}

/** Adds the permissions on the tables that `declared` does not mention. */
export function withTables(declared: readonly string[], tables: Iterable<string>): string[] {
  const prefixes = [...tables].map((name) => `["${TABLE_KEY_TAG}","${name}"`)
  const unmentioned = prefixes.filter((prefix) => !declared.some((text) => text.replaceAll(' ', '').includes(prefix)))
  return [...declared, ...unmentioned.flatMap((prefix) => [`read:${prefix},*]`, `write:${prefix},*]`])]
}

/** @throws MissingPermissionsError unless the user may host the app, and has all the `needed` permissions on keys. */
export function expectGranted({ name, granted }: AppUser, app: string, needed: readonly string[]): void {
  const missing = needed.filter((text) => {
    const parsed = parseKeyPermission(text)
    return parsed !== null && !granted.allowsSpan(parsed.verb, parsed.span)
  })
  if (!granted.allowsApp('host', app, '*')) missing.unshift(`host:${app}`)
  if (missing.length === 0) return
  const advice = `If the app should have them, run \`${grantCommand(name, missing)}\` as an admin, and deploy again`
  throw new MissingPermissionsError(`the user ${name} lacks permissions that the release needs. ${advice}`)
}

/** Warns during development of the keys that a release uses without declaring them, which a deploy cannot check. */
export class UndeclaredKeys {
  /** Null while the release loads. A deploy runs that code, and so finds what it lacks. */
  #declared: Permissions | null = null
  readonly #reported = new Set<string>()
  readonly #warn: (message: string) => void

  constructor(warn: (message: string) => void) {
    this.#warn = warn
  }

  declare(permissions: readonly string[]): void {
    this.#declared = new Permissions(permissions)
  }

  observe(body: CallBody): void {
    if (body.kind === 'get') for (const key of body.keys) this.#check('read', key)
    if (body.kind === 'scan' || body.kind === 'changes') this.#check('read', body.start)
    if (body.kind !== 'write') return
    for (const { key } of body.conditions) this.#check('read', key)
    for (const { key, kind } of body.writes) {
      if (kind === 'increment') this.#check('read', key)
      this.#check('write', key)
    }
  }

  #check(verb: KeyVerb, key: Key): void {
    if (this.#declared === null || this.#reported.size >= WARNINGS_MAX) return
    if (contains(APP_ROWS_SPAN, key) || this.#declared.allowsKey(verb, key)) return
    const permission = suggestPermission(verb, key)
    if (permission === null || this.#reported.has(permission)) return
    this.#reported.add(permission)
    const advice = `add '${permission}' to the permissions of defineApp, so that a deploy checks it`
    this.#warn(`the app ${verb}s ${formatKey(key)}, which needs a permission in production; ${advice}`)
  }
}
