import { HoldfastError } from '../../../../common/base/errors.js'
import type { AppLimits } from '../../../model/entity/limits.js'
import { type Outcome, RejectedError, rejectionOutcome } from '../../../model/entity/outcome.js'
import { diff } from '../../../model/entity/patch/diff.js'
import { patchToText } from '../../../model/entity/patch/json.js'
import { encode, encodeChecked } from '../../../model/entity/values.js'
import type { LiveChange } from '../../base/messages.js'

/** A watcher that is further behind gets the whole value. */
const PATCHES_MAX = 8
const PATCH_LENGTH_MAX = 64 * 1024

/**
 * The values of one live view for one viewer, or for all of them. Each value is computed, diffed and encoded at most
 * once, and only if a watcher asks for it.
 */
export class LiveFeed {
  readonly name: string
  /** The number of different values so far. */
  sequence = 0
  /** The monotonic time of the first sweep after the feed's last use. Infinity if it was used since the last sweep. */
  usedMs = Number.POSITIVE_INFINITY
  readonly #limits: AppLimits
  readonly #evaluate: (state: object, previous: unknown) => unknown
  #state: object | null = null
  /** Null if the view has failed. */
  #last: { readonly reply: unknown } | null = null
  #outcome: Uint8Array | null = null
  /** The patches that lead up to the newest value. */
  #patches: string[] = []

  constructor(name: string, limits: AppLimits, evaluate: (state: object, previous: unknown) => unknown) {
    this.name = name
    this.#limits = limits
    this.#evaluate = evaluate
  }

  /** Computes the view of a frozen state, unless that has been done. */
  refresh(state: object): void {
    if (state === this.#state) return
    this.#state = state
    try {
      this.#advance(this.#evaluate(state, this.#last?.reply))
    } catch (error) {
      this.sequence++
      this.#last = null
      this.#patches = []
      this.#outcome = this.#encodeError(error)
    }
  }

  /** `sequence` is that of the watcher's value, or null if the watcher has no value of this feed. */
  changeAfter(sequence: number | null): LiveChange {
    const behind = this.sequence - (sequence ?? Number.NEGATIVE_INFINITY)
    if (behind > 0 && behind <= this.#patches.length) return { patches: this.#patches.slice(-behind) }
    try {
      this.#outcome ??= encodeChecked('the value of the live view', this.#last, this.#limits, encode).slice()
    } catch (error) {
      this.#outcome = this.#encodeError(error)
    }
    return { outcome: this.#outcome }
  }

  #advance(reply: unknown): void {
    const patch = this.#last && diff(this.#last.reply, reply)
    this.#last = { reply }
    if (patch?.length === 0) return
    this.sequence++
    this.#outcome = null
    const text = patch && patchToText(patch)
    if (text === null || text.length > PATCH_LENGTH_MAX) this.#patches = []
    else this.#patches.push(text)
    if (this.#patches.length > PATCHES_MAX) this.#patches.shift()
  }

  #encodeError(error: unknown): Uint8Array {
    if (error instanceof RejectedError) {
      try {
        return encodeChecked('the rejection', rejectionOutcome(error), this.#limits).slice()
      } catch (encodingError) {
        return this.#encodeError(encodingError)
      }
    }
    if (!(error instanceof HoldfastError)) throw error
    return encode({ failed: error.code, message: error.message.toWellFormed() } satisfies Outcome).slice()
  }
}
