/** The inputs of a live state. Each present caller holds at most one, and a tick reads them from `ctx.inputs`. */
import { HoldfastError } from '../../../../common/base/errors.js'
import type { EntityDefinition } from '../definition.js'
import { freeze, lend } from '../isolation/freeze.js'
import { validate } from '../values/schema.js'
import { decode, encodeWithin, type SizeLimit } from '../values/values.js'

/** The maximum encoded size of a caller's input. */
export const INPUT_BYTES_MAX = 1_024
const INPUT_LIMIT: SizeLimit = {
  bytesMax: INPUT_BYTES_MAX,
  tooLarge(size) {
    const advice = `expected at most ${INPUT_BYTES_MAX}: send larger values with a command`
    return new HoldfastError('TOO_LARGE', `the input takes ${size}; ${advice}`)
  },
}

/**
 * Checks an input, and encodes it as it was sent, because its entity's host applies the schema again.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` if the type's schema refuses it, or `TOO_LARGE`.
 */
export function encodeInput(definition: EntityDefinition, value: unknown): Uint8Array {
  const bytes = encodeWithin('the input', value, INPUT_LIMIT)
  parseInput(definition, bytes)
  return bytes.slice()
}

/** Returns the frozen value that the type's schema makes of an encoded input. */
export function parseInput({ type, live }: EntityDefinition, bytes: Uint8Array): unknown {
  if (live?.input === undefined)
    throw new HoldfastError('INVALID_ARGUMENT', `${type} takes no input; give it a schema as live.input`)
  return freeze(validate('the input', live.input, decode(bytes)), undefined, 'the input')
}

/** Builds `ctx.inputs`. An input is parsed when a tick first needs it, so a flood of changes costs one parse per tick. */
export class Inputs {
  readonly #parse: (bytes: Uint8Array) => unknown
  readonly #encoded = new Map<string, Uint8Array>()
  readonly #parsed = new Map<string, unknown>()
  #frozen: ReadonlyMap<string, unknown> = freeze(this.#parsed)

  constructor(parse: (bytes: Uint8Array) => unknown) {
    this.#parse = parse
  }

  /** Returns the inputs of the present callers. An input must keep its identity in `latest` until it changes. */
  update(latest: ReadonlyMap<string, Uint8Array>, present: ReadonlySet<string>): ReadonlyMap<string, unknown> {
    let hasChanged = false
    for (const caller of this.#encoded.keys()) {
      if (latest.has(caller) && present.has(caller)) continue
      this.#encoded.delete(caller)
      this.#parsed.delete(caller)
      hasChanged = true
    }
    for (const [caller, bytes] of latest) {
      if (this.#encoded.get(caller) === bytes || !present.has(caller)) continue
      this.#set(caller, bytes)
      hasChanged = true
    }
    // `freeze` returns a frozen copy, and `lend` also copies any bytes in it, because those cannot be frozen.
    if (hasChanged) this.#frozen = freeze(this.#parsed, this.#frozen)
    return lend(this.#frozen)
  }

  #set(caller: string, bytes: Uint8Array): void {
    this.#encoded.set(caller, bytes)
    try {
      this.#parsed.set(caller, this.#parse(bytes))
    } catch {
      // The HTTP server has validated this input, so it probably runs another release than this host.
      // Leave the input out, because one caller must not stop the ticks for all.
      this.#parsed.delete(caller)
    }
  }
}
