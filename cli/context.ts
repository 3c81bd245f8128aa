import type { ConnectOptions, Holdfast, InitOptions, InitResult } from '../src/client/index.js'
import { formatDuration } from '../src/common/base/duration.js'
import { HoldfastError } from '../src/common/base/errors.js'
import { type ClusterOptions, credentialsOf, endpointsOf } from './input/arguments.js'
import type { Terminal } from './output/terminal.js'

/** Everything that a command uses from the outside world. Tests pass fakes. */
export interface Context {
  readonly terminal: Terminal
  /** Calls `onWaiting` if its first attempt does not succeed. */
  readonly connect: (options: ConnectOptions, onWaiting?: () => void) => Promise<Holdfast>
  readonly initCluster: (addresses: readonly string[], options: InitOptions) => Promise<InitResult>
  /** Set by a command that does not throw but must exit with a non-zero code, as when a key is not found. */
  exitCode: number
  /** Set once an app's code has been imported. Its timers and connections must not keep the process alive. */
  hasAppCode?: boolean
}

/** Connects to the cluster, runs `action`, and always closes the connection. */
export async function withCluster<T>(
  context: Context,
  options: ClusterOptions,
  action: (db: Holdfast) => Promise<T>,
): Promise<T> {
  const { terminal } = context
  const { timeout } = options
  const endpoints = endpointsOf(options, terminal.env)
  const credentials = credentialsOf(options, terminal.env)
  const waiting = `waiting up to ${formatDuration(timeout)} for a node of an initialized cluster at ${endpoints.join(', ')}\n`
  // With --json, standard error has only the error, which scripts parse.
  const onWaiting = options.json ? undefined : () => terminal.note(waiting)
  await using db = await context.connect({ endpoints, timeout, ...credentials }, onWaiting)
  return await action(db)
}

/** Runs `action`, and returns null if it throws a `HoldfastError`. For commands that must survive an outage. */
export async function ignoreUnavailable<T>(action: () => Promise<T>): Promise<T | null> {
  try {
    return await action()
  } catch (error) {
    if (error instanceof HoldfastError) return null
    throw error
  }
}
