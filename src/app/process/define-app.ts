/** `defineApp`, which validates the settings of an app that is deployed with `holdfast deploy`. */
import type { Holdfast } from '../../client/types.js'
import { isDeclarable } from '../../common/access/grants.js'
import {
  expectNoExtraArguments,
  expectOptions,
  invalidArgument,
  ONE_OPTIONS_OBJECT,
} from '../../common/base/arguments.js'
import { type Duration, durationMs } from '../../common/base/duration.js'
import { parseProxies } from '../http/admission/client-address.js'
import { expectClientLimits } from '../http/admission/client-limits.js'
import type { Exposure } from '../http/expose.js'
import { expectFetchOption } from '../http/node-handler.js'
import { HTTP_OPTION_TYPES, type HttpOptions } from '../http/options.js'
import { expectOrigins } from '../http/origins.js'
import type { CreateAppOptions } from './create-app.js'

/** The scaling options of an app, validated and with defaults applied. */
export interface ScalingSettings {
  readonly minHosts: number
  readonly maxHosts: number
  readonly idleTimeoutMs: number
  readonly memoryMb: number
}

/** A host needs about 80 MiB before it does any work. */
const MEMORY_MB_MIN = 128
export const HOSTS_MAX = 1_000
const BRAND = Symbol.for('holdfast.appConfig')

/** The settings of a deployed app. They belong to a release, so a rollback restores them. */
export interface AppConfig extends Omit<HttpOptions, 'http'>, Pick<CreateAppOptions, 'tracing'> {
  /**
   * The number of hosts that keep running while the app is idle. Set it to 1 to avoid cold starts.
   *
   * @defaultValue 0
   */
  readonly minHosts?: number | undefined
  /**
   * The number of hosts up to which the app scales out. Hosts that are being replaced do not count. Unless it is 1, an
   * awake app with several runners has at least two hosts, so that it survives the loss of a machine.
   *
   * @defaultValue 4, or `minHosts` if that is higher
   */
  readonly maxHosts?: number | undefined
  /**
   * The app goes to sleep after this long without requests or tasks. At least one second.
   *
   * @defaultValue `'5m'`
   */
  readonly idleTimeout?: Duration | undefined
  /**
   * The resident memory, in MiB, above which a host is killed and replaced. At least 128.
   *
   * @defaultValue 512
   */
  readonly memoryMb?: number | undefined
  /**
   * What the app's code uses besides its own entities, workflows and tables: keys, locks and buckets, as in
   * `['read:["shop",*]', 'write:["shop",*]']`; other apps, as in `'call:billing/*'`; and `'monitor'` for the cluster's
   * status. A table needs both verbs, unless this lists another permission on it.
   *
   * This grants nothing: a deploy fails if the app's user lacks one of them, and prints the command that grants it. Under
   * `holdfast dev`, a call that needs more fails with `PERMISSION_DENIED`, and names the permission to add here.
   *
   * @defaultValue the app uses only its entities, workflows and tables
   */
  readonly permissions?: readonly string[] | undefined
  /**
   * Prepares the store for this release, typically by calling `migrate` on its tables. Every deploy that passes the
   * compatibility check runs it with the app's permissions, while the previous release still serves. If it throws, the
   * release is not activated.
   *
   * It must be safe to interrupt, to repeat and to run twice at once. A rollback neither runs nor undoes it.
   *
   * @defaultValue nothing is prepared
   */
  readonly migrate?: ((db: Holdfast) => Promise<unknown>) | undefined
  /**
   * Runs in each host after its last request and task have ended, for example to flush traces. The host waits up to 10
   * seconds for it, and logs an error if it throws or takes longer. It does not run in a host that crashes or is killed.
   *
   * @defaultValue the host exits at once
   */
  readonly onStop?: (() => unknown) | undefined
}

/**
 * Configures an app for `holdfast deploy`. Make the result the default export of the file that exports the app's
 * functions, workflows and entities. An app without one gets the defaults. Browser code passes its type to `connect`.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if an option is wrong.
 * @example
 * ```ts
 * const config = defineApp({ maxHosts: 8, idleTimeout: '1m', memoryMb: 1024 })
 * ```
 */
export function defineApp<Exposed extends readonly Exposure[] = []>(
  config: Omit<AppConfig, 'expose'> & { readonly expose?: Exposed | undefined },
): Omit<AppConfig, 'expose'> & { readonly expose?: Exposed | undefined }
export function defineApp(config: AppConfig, ...extra: unknown[]): AppConfig {
  expectNoExtraArguments('defineApp', extra, ONE_OPTIONS_OBJECT)
  parseConfig(config)
  return Object.defineProperty({ ...config }, BRAND, { value: true })
}

export function isAppConfig(value: unknown): value is AppConfig {
  return BRAND in Object(value)
}

/** Validates a configuration, and separates what the scaler needs from what a host needs. */
export function parseConfig(config: AppConfig): {
  settings: ScalingSettings
  http: HttpOptions
  tracing: boolean | undefined
  permissions: readonly string[]
  migrate: AppConfig['migrate']
  onStop: AppConfig['onStop']
} {
  expectOptions(config, {
    minHosts: 'a whole number or undefined',
    maxHosts: 'a positive integer or undefined',
    idleTimeout: 'a duration or undefined',
    memoryMb: 'a positive integer or undefined',
    tracing: 'true or false or undefined',
    permissions: 'an array of strings or undefined',
    migrate: 'a function or undefined',
    onStop: 'a function or undefined',
    ...HTTP_OPTION_TYPES,
  })
  const {
    minHosts = 0,
    maxHosts = Math.max(4, minHosts),
    idleTimeout = '5m',
    memoryMb = 512,
    tracing,
    permissions = [],
    migrate,
    onStop,
    ...http
  } = config
  permissions.forEach(expectDeclarable)
  expectFetchOption(http.fetch)
  expectOrigins(http)
  expectClientLimits(http.clientLimits ?? {})
  parseProxies(http.trustedProxies ?? [])
  if (minHosts > maxHosts) throw invalidArgument('minHosts', minHosts, `at most maxHosts, which is ${maxHosts}`)
  if (maxHosts > HOSTS_MAX) throw invalidArgument('maxHosts', maxHosts, `at most ${HOSTS_MAX}`)
  if (memoryMb < MEMORY_MB_MIN) throw invalidArgument('memoryMb', memoryMb, `at least ${MEMORY_MB_MIN}`)
  const idleTimeoutMs = durationMs('idleTimeout', idleTimeout, { minMs: 1_000 })
  return { settings: { minHosts, maxHosts, idleTimeoutMs, memoryMb }, http, tracing, permissions, migrate, onStop }
}

function expectDeclarable(text: string): void {
  if (isDeclarable(text)) return
  const keys = 'read: or write: with keys such as cart/* or ["shop",*], which must not include the rows of apps'
  const expected = `${keys}; call:, view:, inspect: or repair: with APP/TYPE or APP/*; or monitor`
  throw invalidArgument('a permission of the app', text, expected)
}
