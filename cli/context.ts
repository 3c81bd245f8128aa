import { HoldfastError } from '../src/common/base/errors.js'
import type { ConnectOptions, Holdfast, InitOptions, InitResult } from '../src/client/index.js'
import { type ClusterOptions, credentialsOf, endpointsOf } from './input/arguments.js'
import type { Terminal } from './output/terminal.js'

/** The environment of a command. Tests pass their own. */
export interface Context {
  readonly terminal: Terminal
  readonly connect: (options: ConnectOptions) => Promise<Holdfast>
  readonly initCluster: (addresses: readonly string[], options: InitOptions) => Promise<InitResult>
  /** For commands that succeed with another code than 0, for example if a key was not found. */
  exitCode: number
}

/** Connects, runs `action`, and closes the connection in any case. */
export async function withCluster<T>(
  context: Context,
  options: ClusterOptions,
  action: (db: Holdfast) => Promise<T>,
): Promise<T> {
  const db = await context.connect({
    endpoints: endpointsOf(options, context.terminal.env),
    timeout: options.deadline,
    ...credentialsOf(options, context.terminal.env),
    audit: true,
  })
  try {
    return await action(db)
  } finally {
    await db.close()
  }
}

/** Returns null if the cluster does not answer: for commands that an outage must not end. */
export async function ignoreUnavailable<T>(action: () => Promise<T>): Promise<T | null> {
  try {
    return await action()
  } catch (error) {
    if (error instanceof HoldfastError) return null
    throw error
  }
}
