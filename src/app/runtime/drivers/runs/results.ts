import { encode } from '../../../model/entity/values.js'
import type { RunEntityState } from '../../../model/workflow/run.js'
import { runOutcome } from '../../../model/workflow/run-views.js'
import { failure, type Respond } from '../../base/messages.js'
import type { Activation } from '../../owner/activation.js'
import type { Shard } from '../../owner/shard.js'

/** A waiting caller must repeat its request after this time, so callers that have gone away do not accumulate. */
const WAIT_MS = 20_000
const NOT_YET = failure({ code: 'UNAVAILABLE', message: 'the run has not finished yet' })

/**
 * Holds the `run.result()` long polls of one shard until their runs have an outcome. A waiter does not keep its run in
 * memory.
 */
export class ResultWaiters {
  readonly #shard: Shard
  readonly #waiting = new Map<string, { readonly sinceMs: number; readonly callers: Respond[] }>()

  constructor(shard: Shard) {
    this.#shard = shard
  }

  serve(activation: Activation, respond: Respond): void {
    const { id } = activation.key
    if (this.#maybeRespond(activation, [respond])) return
    const waiting = this.#waiting.get(id)
    if (waiting !== undefined) waiting.callers.push(respond)
    else this.#waiting.set(id, { sinceMs: this.#shard.host.ports.clock.monotonicMs(), callers: [respond] })
  }

  onChange(activation: Activation): void {
    const waiting = this.#waiting.get(activation.key.id)
    if (waiting !== undefined && this.#maybeRespond(activation, waiting.callers))
      this.#waiting.delete(activation.key.id)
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

  #maybeRespond({ key, machine }: Activation, callers: readonly Respond[]): boolean {
    const outcome =
      machine!.listing?.status === 'running' ? null : runOutcome(key.shard[1], key.id, machine!.state as RunEntityState)
    if (outcome === null) return false
    const reply = { type: 'outcomes', outcomes: [encode(outcome)] } as const
    this.#shard.afterConfirmedCommit(() => {
      for (const respond of callers) respond(reply)
    })
    return true
  }
}
