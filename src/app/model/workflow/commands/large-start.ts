import { HoldfastError } from '../../../../common/base/errors.js'
import type { RunContext } from '../reducers/context.js'
import { isLargeValue } from '../rows/large-values.js'
import type { ChildOptions } from '../state/child-protocol.js'
import type { BuiltGraph } from './commands.js'

/** What a start with a `LargeValue` as its input stores, or why it fails. */
export type PreparedStart = { readonly input: unknown; readonly built: BuiltGraph } | { readonly error: unknown }

/**
 * Commands are synchronous, so `start` can neither load a large input nor store the large values in its graph. The host
 * does both beforehand, and hands the outcome to the command through this object.
 */
export class LargeStarts {
  /** Builds the graph from the loaded input, as the command would. `child` is given for a child run. */
  readonly build: (
    input: unknown,
    start: { version: number | undefined; child: ChildOptions | undefined; isParsed: boolean },
  ) => BuiltGraph
  #prepared: PreparedStart | null = null

  constructor(build: LargeStarts['build']) {
    this.build = build
  }

  get isPrepared(): boolean {
    return this.#prepared !== null
  }

  /** Calls `runCommand`. During that call, the first `resolve` that needs a prepared start takes `prepared`. */
  provide(prepared: PreparedStart, runCommand: () => void): void {
    this.#prepared = prepared
    try {
      runCommand()
    } finally {
      this.#prepared = null
    }
  }

  /** Returns the input in the form that the run holds. If it is large and the run is new, also returns its graph. */
  resolve({ state: { run } }: RunContext, given: unknown): { input: unknown; built?: BuiltGraph } {
    // If the run exists, this start only has to be compared with it.
    if (!isLargeValue(given) || run !== undefined) return { input: given }
    const prepared = this.#prepared
    this.#prepared = null
    if (prepared === null)
      throw new HoldfastError('INVALID_ARGUMENT', 'the input refers to a value that was not loaded')
    if ('error' in prepared) throw prepared.error
    return prepared
  }
}
