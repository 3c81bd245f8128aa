/** The command that starts a run without a parent. Callers, entities and other runs send it. */

import { command, defineCommands } from '../../entity/calls/typed-commands.js'
import type { StoredRunOptions } from '../api/start-options.js'
import type { Graph } from '../graphs/graph.js'

export interface Start {
  /** The input, or a `LargeValue` that refers to it. */
  readonly input: unknown
  readonly options?: StoredRunOptions | undefined
  /** The graph that the caller has built. Without it, the host builds one. */
  readonly graph?: Graph | undefined
  /** The version of the sender's definition. A start by name has none. */
  readonly version?: number | undefined
}

export const rootCommands = defineCommands({
  /** If the SDK reuses an id, the reply is the run's start time, by which it can tell the run from its successors. */
  start: command<Start, number | undefined>({ input: 0, options: 1, graph: 2, version: 3 }),
})

/** Adds the version of the sender's definition to the arguments of `ctx.send(…).start`, if they have an input. */
export function withStartVersion(args: readonly unknown[], version: number): unknown[] {
  const fields = rootCommands.start.parse(args)
  return [...(fields.input === undefined ? args : rootCommands.start({ ...fields, version }).args)]
}
