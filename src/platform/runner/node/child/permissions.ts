/** Compares the permissions that a release declares with those of its user. */
import { TABLE_KEY_TAG } from '../../../../client/data/table-keys.js'
import { connect } from '../../../../client/index.js'
import { grantCommand } from '../../../../common/access/grants.js'
import { type AppVerb, Permissions, parseKeyPermission } from '../../../../common/access/permissions.js'
import { HoldfastError } from '../../../../common/base/errors.js'
import { Certificates } from '../../../../common/security/certificates.js'

/** The release is in order, but an operator must act before it can run. */
export class MissingPermissionsError extends Error {}

interface AppUser {
  readonly name: string
  readonly granted: Permissions
}

/** Returns the user as whom the app runs, or null in a cluster without TLS. */
export async function readAppUser(app: string): Promise<AppUser | null> {
  const certs = process.env.HOLDFAST_CERTS
  if (certs === undefined) return null
  try {
    const db = await connect()
    const { user, permissions } = await db.auth.whoAmI().finally(() => db.close())
    return { name: user, granted: Permissions.reported(permissions) }
  } catch (error) {
    if (!(error instanceof HoldfastError && error.code === 'UNAUTHENTICATED')) throw error
    const user = (await Certificates.open(certs)).current.own?.name ?? app
    const advice = `If the app has no user yet, run \`${grantCommand(user, [`host:${app}`])}\` as an admin`
    throw new MissingPermissionsError(`the app's certificate was rejected: ${error.message}. ${advice}`)
  }
}

/** Adds the permissions on the tables that `declared` does not mention. */
export function withTables(declared: readonly string[], tables: Iterable<string>): string[] {
  const prefixes = [...tables].map((name) => `["${TABLE_KEY_TAG}","${name}"`)
  const unmentioned = prefixes.filter((prefix) => !declared.some((text) => text.replaceAll(' ', '').includes(prefix)))
  return [...declared, ...unmentioned.flatMap((prefix) => [`read:${prefix},*]`, `write:${prefix},*]`])]
}

/** @throws MissingPermissionsError unless the user may host the app, and has all the `needed` permissions. */
export function expectGranted({ name, granted }: AppUser, app: string, needed: readonly string[]): void {
  const missing = needed.filter((text) => !isGranted(text, granted))
  if (!granted.allowsApp('host', app, '*')) missing.unshift(`host:${app}`)
  if (missing.length === 0) return
  const advice = `If the app should have them, run \`${grantCommand(name, missing)}\` as an admin, and deploy again`
  throw new MissingPermissionsError(`the user ${name} lacks permissions that the release needs. ${advice}`)
}

function isGranted(permission: string, granted: Permissions): boolean {
  if (permission === 'monitor') return granted.has(permission)
  const onKeys = parseKeyPermission(permission)
  if (onKeys !== null) return granted.allowsSpan(onKeys.verb, onKeys.span)
  const [verb, app, type] = permission.split(/[:/]/) as [AppVerb, string, string]
  return granted.allowsApp(verb, app, type)
}
