import type { AuditFields } from '../../common/access/audit.js'
import { type Policy, replaceByName, type User, withGrant, withoutRole } from '../../common/access/policy.js'
import { HoldfastError } from '../../common/base/errors.js'
import { randomText } from '../../common/security/passwords.js'
import type { PolicyEdit, UserStore } from '../../common/security/users.js'
import { type AuthHandler, audited, type CallContext } from './unary/handlers.js'

/**
 * Implements the gRPC Auth service: login, users and roles. The auth interceptor has already checked the permission
 * that each method declares.
 */
export function createAuthHandler(users: UserStore): AuthHandler {
  /** Edits the policy (all users and roles), and writes the outcome to the audit log. */
  const change = async (call: CallContext, action: string, fields: AuditFields, edit: PolicyEdit) => ({
    changed: await audited(users.change(edit, call), (outcome) => call.principal.logChange(action, outcome, fields)),
  })
  /**
   * A null password keeps the current one, and an empty string removes it. A new `stamp` ends the user's tokens and
   * watches, so it is kept unless the password changes: provisioning scripts set the same one on every run.
   */
  const withPassword = async (user: User, password: string | null): Promise<User> => {
    if (password === null) return user
    const hash = password === '' ? null : await users.passwords.hash(password, user.hash)
    return hash === user.hash ? user : { ...user, hash, stamp: randomText() }
  }
  return {
    login: async ({ app }, { principal }) => users.issueToken(principal.identity, app),
    whoAmI: async (_, { principal }) => ({ user: principal.user, permissions: principal.identity.permissions().texts }),
    /**
     * Verifies a caller's credentials for a host, which is a user's process that runs an app. Invalid credentials are
     * reported in `rejection`, because an UNAUTHENTICATED error would refer to the host's own credentials.
     */
    async identify({ app, ...claim }, { principal }) {
      // A runner and a continuous backup identify those who scrape their metrics.
      const own = principal.identity.permissions()
      if (!own.allowsApp('runner', app, '*') && !own.has('backup')) principal.requireApp('host', app)
      const expiresInMs = () => Math.max(0, Math.floor(users.remainingMs))
      try {
        const { user, permissions } = await users.identify(claim, principal.from, { app })
        // A host needs to know about `monitor` to authorize scrapes of its metrics.
        const granted = [...permissions().forApp(app), ...(permissions().has('monitor') ? ['monitor'] : [])]
        return { user, permissions: granted, rejection: null, expiresInMs: expiresInMs() }
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code !== 'UNAUTHENTICATED') throw error
        return { user: '', permissions: [], rejection: error.message, expiresInMs: expiresInMs() }
      }
    },
    async list(_, call) {
      const policy = await users.policy(call)
      return {
        roles: policy.roles,
        users: policy.users.map(({ name, roles, hash }) => ({ name, roles, hasPassword: hash !== null })),
      }
    },
    async putUser({ name, roles, keepRoles, password }, call) {
      const roleUpdate = { ...(!keepRoles && { roles }) }
      return change(call, 'user put', { name, ...roleUpdate, changesPassword: password !== null }, async (policy) => {
        const after = await withPassword({ ...userOrNew(policy, name), ...roleUpdate }, password)
        return { ...policy, users: replaceByName(policy.users, name, after) }
      })
    },
    deleteUser: ({ name }, call) =>
      change(call, 'user delete', { name }, (policy) => ({
        ...policy,
        users: replaceByName(policy.users, name, null),
      })),
    putRole({ name, permissions }, call) {
      const edit = (policy: Policy) => ({ ...policy, roles: replaceByName(policy.roles, name, { name, permissions }) })
      return change(call, 'role put', { name, permissions: withoutKeys(permissions) }, edit)
    },
    grant({ name, permissions }, call) {
      const edit = (policy: Policy) => withGrant(policy, userOrNew(policy, name), permissions)
      return change(call, 'user grant', { name, permissions: withoutKeys(permissions) }, edit)
    },
    deleteRole: ({ name }, call) => change(call, 'role delete', { name }, (policy) => withoutRole(policy, name)),
    dump: async (_, call) => ({ json: JSON.stringify(await users.policy(call)) }),
    // An old export has old stamps, which would make revoked tokens valid again (decision 0041).
    async load({ json }, call) {
      const loaded = users.change(() => parseDump(json), call, { revokesTokens: true })
      return { changed: await audited(loaded, (outcome) => call.principal.logChange('auth import', outcome, {})) }
    },
  }
}

function userOrNew({ users }: Policy, name: string): User {
  return users.find((user) => user.name === name) ?? { name, roles: [], hash: null, stamp: randomText() }
}

/** The audit log must not contain user keys, so `read:cart/*` is logged as `read`. App permissions stay whole. */
function withoutKeys(permissions: readonly string[]): string[] {
  return permissions.map(
    (permission) => /^(?:(?:call|view|inspect|repair|host|deploy|runner):.*|\w*)/.exec(permission)![0],
  )
}

function parseDump(json: string): Policy {
  try {
    return { ...(JSON.parse(json) as Policy) }
  } catch {
    throw new HoldfastError(
      'INVALID_ARGUMENT',
      'the input is not valid JSON; expected the output of `holdfast auth export`',
    )
  }
}
