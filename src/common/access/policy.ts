import { expectOptions, invalidArgument } from '../base/arguments.js'
import { HoldfastError } from '../base/errors.js'
import { Rights } from './rights.js'

/** Known by certificate only, and needs no entry: so no change of the policy locks everybody out. */
export const ROOT = 'root'
/** Who visits an HTTP front without credentials, if there is such a user. */
export const ANONYMOUS = 'anonymous'

export interface User {
  readonly name: string
  readonly roles: readonly string[]
  /** Of the secret; null: the user has none. */
  readonly hash: string | null
  /** Drawn anew with each secret. Tokens and connections end when it changes. */
  readonly stamp: string
}

export interface Role {
  readonly name: string
  /** Such as `read:cart/*`, `call:game/table` or `monitor`; see docs/guides/security.md. */
  readonly rights: readonly string[]
}

/** The users and roles of a cluster: one value of the meta range (decision 0041). */
export interface Policy {
  readonly users: readonly User[]
  readonly roles: readonly Role[]
}

export function expectAccessName(what: string, name: unknown): void {
  if (typeof name === 'string' && /^\w[\w.@-]{0,63}$/.test(name)) return
  throw invalidArgument(what, name, '1 to 64 letters, digits, "_", ".", "@" or "-"')
}

/** @throws HoldfastError INVALID_ARGUMENT, with the first thing that is wrong. */
export function checkPolicy({ users, roles }: Policy): void {
  expectOptions({ users, roles }, { users: 'an array', roles: 'an array' })
  for (const role of roles) {
    expectOptions(role, { name: 'a string', rights: 'an array of strings' })
    expectAccessName('the name of a role', role.name)
    new Rights(role.rights)
  }
  const known = new Set(roles.map(({ name }) => name))
  for (const user of users) {
    const texts = { name: 'a string', hash: 'a string', stamp: 'a string' } as const
    expectOptions({ ...user, hash: user?.hash === null ? '' : user?.hash }, { ...texts, roles: 'an array of strings' })
    expectAccessName('the name of a user', user.name)
    if (user.name === ROOT)
      throw invalid('root is built in, and known by certificate only; give another user a role with admin')
    const missing = user.roles.find((role) => !known.has(role))
    if (missing !== undefined) {
      throw invalidArgument(`a role of ${user.name}`, missing, [...known].join(', ') || 'one made by `holdfast role put`')
    }
  }
  if (known.size + new Set(users.map(({ name }) => name)).size < roles.length + users.length) {
    throw invalid('a user or a role is listed twice')
  }
}

export function rightsOf({ roles }: Policy, user: User): Rights {
  return new Rights([...new Set(roles.flatMap(({ name, rights }) => (user.roles.includes(name) ? rights : [])))])
}

/** The list with `item` in place of the one with this name, sorted; null removes it. */
export function replaced<Item extends User | Role>(items: readonly Item[], name: string, item: Item | null): Item[] {
  const others = items.filter((each) => each.name !== name)
  return item === null ? others : [...others, item].sort((a, b) => (a.name < b.name ? -1 : 1))
}

/** @throws HoldfastError INVALID_ARGUMENT while a user has it. */
export function withoutRole({ users, roles }: Policy, name: string): Policy {
  const holders = users.filter((user) => user.roles.includes(name)).map((user) => user.name)
  if (holders.length > 0)
    throw invalid(`the role ${name} is still that of ${holders.join(', ')}; take it from them first`)
  return { users, roles: replaced(roles, name, null) }
}

function invalid(message: string): HoldfastError {
  return new HoldfastError('INVALID_ARGUMENT', message)
}
