import { encode } from '../../entity/values.js'
import type { State } from '../../workflow/run.js'
import { outcomeOf } from '../../workflow/sight.js'
import { failure, type Respond } from '../messages.js'
import type { Shard } from '../owner/shard.js'
import type { Activation } from '../owner/activation.js'

/** A waiting caller must repeat its request after this time, so callers that have gone away do not accumulate. */
const WAIT_MS = 20_000
const NOT_YET = failure({ code: 'UNAVAILABLE', message: 'the run has not finished yet' })

/**
 * Holds the `run.result()` long polls of one shard until their runs have an outcome. A waiter does not keep its run in
 * memory.
 */
export class Results {
  readonly #group: Shard
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly callers: Respond[] }>()

  constructor(group: Shard) {
    this.#group = group
  }

  serve(resident: Activation, respond: Respond): void {
    const { id } = resident.key
    if (this.#maybeAnswer(resident, [respond]) || this.#waiting.get(id)?.callers.push(respond)) return
    this.#waiting.set(id, { sinceMs: this.#group.host.ports.clock.monotonicMs(), callers: [respond] })
  }

  onChange(resident: Activation): void {
    const waiting = this.#waiting.get(resident.key.id)
    if (waiting !== undefined && this.#maybeAnswer(resident, waiting.callers)) this.#waiting.delete(resident.key.id)
  }

  /** Expires old long polls. Returns whether any remain. */
  sweep(nowMs: number): boolean {
    for (const [id, { sinceMs, callers }] of this.#waiting) {
      if (nowMs - sinceMs < WAIT_MS) return true
      this.#waiting.delete(id)
      for (const respond of callers) respond(NOT_YET)
    }
    return false
  }

  #maybeAnswer({ key, machine }: Activation, callers: readonly Respond[]): boolean {
    const outcome = machine!.listing?.status === 'running' ? null : outcomeOf(key.id, machine!.state as State)
    if (outcome === null) return false
    const reply = { type: 'outcomes', outcomes: [encode(outcome)] } as const
    this.#group.afterConfirmedCommit(() => {
      for (const respond of callers) respond(reply)
    })
    return true
  }
}
