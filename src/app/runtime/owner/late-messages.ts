import type { Clock } from '../../../common/base/ports.js'
import type { Lateness } from '../../model/entity/calls/visitor.js'
import type { EntityAddress } from '../base/messages.js'

/** A command is refused for this long after the last report that its messages are late. */
const REFUSAL_MS = 500

/** A command that has sent messages, and who has called it on which entity. */
export interface SendingCall extends EntityAddress {
  readonly command: string
  readonly client: string
}

/**
 * Remembers which commands send messages faster than their receivers' hosts can take them, so that further calls of
 * those commands are shed (decision 0270). Only a receiver that answers can report that, so one that is down gets nobody
 * refused.
 */
export class LateMessages {
  readonly #clock: Clock
  /** In the order in which the entries expire. */
  readonly #refusedUntilMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** With `sender`, only the messages of the call's entity are late. */
  report(call: SendingCall, lateness: Lateness | 'sender'): void {
    const key = keysOf(call)[lateness]
    this.#refusedUntilMs.delete(key)
    this.#refusedUntilMs.set(key, this.#clock.monotonicMs() + REFUSAL_MS)
  }

  refuses(call: SendingCall): boolean {
    for (const [key, untilMs] of this.#refusedUntilMs) {
      if (untilMs > this.#clock.monotonicMs()) break
      this.#refusedUntilMs.delete(key)
    }
    return this.#refusedUntilMs.size > 0 && Object.values(keysOf(call)).some((key) => this.#refusedUntilMs.has(key))
  }
}

function keysOf({ type, id, command, client }: SendingCall): Record<Lateness | 'sender', string> {
  return {
    everybody: `${type}.${command}`,
    client: `${type}.${command} by ${client}`,
    sender: `${type}.${command} of ${id}`,
  }
}
