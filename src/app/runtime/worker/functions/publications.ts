import { isEqualValue } from '../../../model/entity/values/equality.js'
import { validate } from '../../../model/entity/values/schema.js'
import { decode } from '../../../model/entity/values/values.js'
import type { RunSchemas } from '../../../model/workflow/api/run-schemas.js'
import type { PublishedValue } from '../../../model/workflow/reducers/turn-actions.js'
import { cloneRunValue, encodeRunValue } from '../../../model/workflow/rows/large-values.js'
import { sizeOf } from '../../../model/workflow/state/sizes.js'

/**
 * The values that a workflow function offers to `run.query` and `run.watch` with `ctx.publish`. Each has a getter,
 * which is called after every turn, and only changes are sent to the run. A replay does not compare the values, so a
 * deploy can change what a function publishes.
 */
export class Publications {
  readonly #schemas: RunSchemas | undefined
  readonly #getters = new Map<string, () => unknown>()
  /** The values that this execution knows the run to have. */
  readonly #reported = new Map<string, unknown>()

  constructor(schemas: RunSchemas | undefined) {
    this.#schemas = schemas
  }

  set(name: string, valueOrGetter: unknown): void {
    if (typeof valueOrGetter === 'function') this.#getters.set(name, valueOrGetter as () => unknown)
    else {
      const copy = cloneRunValue(valueOrGetter)
      this.#getters.set(name, () => copy)
    }
  }

  /**
   * Must be called instead of `takeChanges` after a replayed turn. The execution that first took that turn may have
   * published anything, so all values count as changed from now on.
   */
  replay(): void {
    this.#reported.clear()
    for (const getter of this.#getters.values()) {
      try {
        // A getter such as `() => bids.sort()` has changed a variable in the live turn, and must do so again.
        getter()
      } catch {
        // A getter that a deploy has added need not work for earlier states.
      }
    }
  }

  /** @throws Whatever a getter throws, or HoldfastError if a value is invalid. */
  takeChanges(): PublishedValue[] {
    const changes: PublishedValue[] = []
    for (const [name, getter] of this.#getters) {
      const what = `the published value ${name}`
      const current = validate(what, this.#schemas?.published.get(name), getter())
      const [value] = decode<[unknown]>(encodeRunValue(what, [current]))
      if (this.#reported.has(name) && isEqualValue(this.#reported.get(name), value)) continue
      this.#reported.set(name, value)
      changes.push({ name, value, bytes: sizeOf(what, value) })
    }
    return changes
  }
}
