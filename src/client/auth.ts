import type { Role } from '../common/access/policy.js'
import { expectArgument, expectOptions, invalidArgument } from '../common/base/arguments.js'
import { HoldfastError } from '../common/base/errors.js'
import type { AuthRequest, AuthMethod, AuthResponse } from '../common/protocol/access.js'
import type { ClientCore } from './core.js'
import type { AuthPort } from '../common/grpc/connector-port.js'

/** A change waits for a second, until it is in force everywhere. */
const DEADLINE_MS_MIN = 5_000

export interface UserInfo {
  readonly name: string
  readonly roles: readonly string[]
  readonly hasPassword: boolean
}

export interface UserSettings {
  /** Default: as before; none for a new user. */
  readonly roles?: readonly string[] | undefined
  /** 12 to 256 characters; null: none. Either ends the user's tokens. Default: as before. */
  readonly password?: string | null | undefined
}

/**
 * Users and roles (docs/guides/security.md). Changes need the right `admin`, and resolve once they are in force everywhere,
 * with whether anything has changed. They throw INVALID_ARGUMENT, PERMISSION_DENIED, UNAVAILABLE or OUTCOME_UNKNOWN.
 */
export interface AuthApi {
  /** The user of this client; "-" without TLS. */
  whoAmI(): Promise<{ user: string; permissions: readonly string[] }>
  /** A token that stands for this user for 15 minutes; with `app` only at the hosts and HTTP fronts of that app. */
  login(options?: { readonly app?: string | undefined }): Promise<{ token: string; expiresInMs: number }>
  list(): Promise<{ users: readonly UserInfo[]; roles: readonly Role[] }>
  putUser(name: string, settings?: UserSettings): Promise<{ changed: boolean }>
  deleteUser(name: string): Promise<{ changed: boolean }>
  /** Creates the role, or replaces its permissions. */
  putRole(name: string, permissions: readonly string[]): Promise<{ changed: boolean }>
  /** Refused while a user has it. */
  deleteRole(name: string): Promise<{ changed: boolean }>
  /** All users and roles as JSON, with the hashes of their secrets. Needs the right `backup`. */
  dump(): Promise<Uint8Array>
  /** Replaces all users and roles by those of a dump. */
  load(dump: Uint8Array): Promise<{ changed: boolean }>
  /** Lets a cluster that was made by 0.1.0 store users. From then on its nodes can't go back to that release. */
  finalizeUpgrade(): Promise<void>
}

export class AuthClient implements AuthApi {
  readonly #core: ClientCore
  readonly #port: AuthPort | null

  constructor(core: ClientCore, port: AuthPort | null) {
    this.#core = core
    this.#port = port
  }

  whoAmI() {
    return this.#call('whoAmI', {})
  }

  async login(options: { readonly app?: string | undefined } = {}) {
    expectOptions(options, { app: 'a string or nothing' })
    return this.#call('login', { app: options.app ?? null })
  }

  list() {
    return this.#call('list', {})
  }

  async putUser(name: string, settings: UserSettings = {}) {
    expectArgument('the settings', settings, 'an object')
    const { roles, password } = settings
    expectOptions(
      { ...settings, password: password ?? undefined },
      { roles: 'an array of strings or nothing', password: 'a string or nothing' },
    )
    if (password === '') throw invalidArgument('the password', password, '12 to 256 characters, or null for none')
    return this.#call('putUser', {
      name,
      roles: roles ?? [],
      keepRoles: roles === undefined,
      password: password === null ? '' : (password ?? null),
    })
  }

  deleteUser(name: string) {
    return this.#call('deleteUser', { name })
  }

  async putRole(name: string, permissions: readonly string[]) {
    expectArgument('the permissions', permissions, 'an array of strings')
    return this.#call('putRole', { name, permissions })
  }

  deleteRole(name: string) {
    return this.#call('deleteRole', { name })
  }

  async dump() {
    return new TextEncoder().encode((await this.#call('dump', {})).json)
  }

  async load(dump: Uint8Array) {
    if (!(dump instanceof Uint8Array)) throw invalidArgument('the dump', typeof dump, 'the bytes that dump() returns')
    return this.#call('load', { json: new TextDecoder().decode(dump) })
  }

  finalizeUpgrade(): Promise<void> {
    return this.#core.configure({ finalizeUpgrade: true })
  }

  async #call<Name extends AuthMethod>(name: Name, request: AuthRequest<Name> & object): Promise<AuthResponse<Name>> {
    if ('name' in request) expectArgument('the name', request.name, 'a string')
    if (this.#port === null) throw new HoldfastError('PERMISSION_DENIED', 'a simulated cluster has no users')
    return this.#port.call(name, request, Math.max(DEADLINE_MS_MIN, this.#core.defaultTimeoutMs))
  }
}
