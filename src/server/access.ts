import type { AuditFields } from '../common/access/audit.js'
import { type Policy, replaced, withoutRole } from '../common/access/policy.js'
import { HoldfastError } from '../common/base/errors.js'
import { randomText } from '../common/security/secrets.js'
import type { Users } from '../common/security/users.js'
import type { AuthHandler } from '../common/grpc/unary/access.js'
import { audited, type CallContext } from '../common/grpc/unary/common.js'

/** The service Access. The gate has checked the rights that its calls declare. */
export function accessHandler(users: Users): AuthHandler {
  const change = async (call: CallContext, action: string, fields: AuditFields, edit: (policy: Policy) => Policy) => ({
    changed: await audited(users.change(edit, call), (outcome) => call.principal.changed(action, outcome, fields)),
  })
  return {
    login: async ({ app }, { principal }) => users.token(principal.identity, app),
    whoAmI: async (_, { principal }) => ({ user: principal.user, rights: principal.identity.rights().texts }),
    async identify({ app, ...claim }, { principal }) {
      principal.demandKind('host', app)
      const validMs = () => Math.max(0, Math.floor(users.leftMs))
      try {
        const { user, rights } = await users.identify(claim, principal.from, { app })
        return { user, rights: rights().overApp(app), refusal: null, validMs: validMs() }
      } catch (error) {
        if (!(error instanceof HoldfastError) || error.code !== 'UNAUTHENTICATED') throw error
        return { user: '', rights: [], refusal: error.message, validMs: validMs() }
      }
    },
    async list(_, call) {
      const policy = await users.policy(call)
      return {
        roles: policy.roles,
        users: policy.users.map(({ name, roles, hash }) => ({ name, roles, hasSecret: hash !== null })),
      }
    },
    async putUser({ name, roles, keepRoles, secret }, call) {
      const given = { ...(!keepRoles && { roles }) }
      const fresh = { hash: secret ? await users.secrets.hash(secret) : null, stamp: randomText() }
      return change(call, 'user put', { name, ...given, changesSecret: secret !== null }, (policy) => {
        const before = policy.users.find((user) => user.name === name) ?? { name, roles: [], ...fresh }
        return {
          ...policy,
          users: replaced(policy.users, name, { ...before, ...given, ...(secret !== null && fresh) }),
        }
      })
    },
    deleteUser: ({ name }, call) =>
      change(call, 'user delete', { name }, (policy) => ({ ...policy, users: replaced(policy.users, name, null) })),
    putRole({ name, rights }, call) {
      const withoutKeys = rights.map((right) => /^(?:(?:call|view|inspect|repair|host):.*|\w*)/.exec(right)![0])
      const edit = (policy: Policy) => ({ ...policy, roles: replaced(policy.roles, name, { name, rights }) })
      return change(call, 'role put', { name, rights: withoutKeys }, edit)
    },
    deleteRole: ({ name }, call) => change(call, 'role delete', { name }, (policy) => withoutRole(policy, name)),
    dump: async (_, call) => ({ json: JSON.stringify(await users.policy(call)) }),
    load: ({ json }, call) => change(call, 'user load', {}, () => parseDump(json)),
  }
}

function parseDump(json: string): Policy {
  try {
    return { ...(JSON.parse(json) as Policy) }
  } catch {
    throw new HoldfastError('INVALID_ARGUMENT', 'the dump is not JSON; expected what `holdfast user dump` prints')
  }
}
