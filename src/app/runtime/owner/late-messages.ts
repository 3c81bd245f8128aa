import type { Clock } from '../../../common/base/ports.js'
import type { LateMessageScope } from '../../model/entity/calls/visitor.js'
import type { EntityAddress } from '../base/messages.js'

/** A command is refused for this long after the last report that its messages are late. */
const REFUSAL_MS = 500

/** A call that has sent messages: its entity, its command, and the client that has made it. */
export interface SendingCall extends EntityAddress {
  readonly command: string
  readonly client: string
}

/**
 * Which calls of a command are refused: those of 'everybody', those of one 'client', or those on one 'sender', the entity
 * whose outbox has a backlog.
 */
type RefusalScope = LateMessageScope | 'sender'

/**
 * Remembers which commands send messages faster than their receivers' hosts can take them, so that further calls of
 * those commands are shed (decision 0270). This is learned only from the replies of receivers, so a receiver that is
 * down causes no refusals.
 */
export class LateMessages {
  readonly #clock: Clock
  /** When each refusal ends, by its key from `refusalKeysOf`. The earliest comes first. */
  readonly #refusedUntilMs = new Map<string, number>()

  constructor(clock: Clock) {
    this.#clock = clock
  }

  /** Records that the messages of a call were late. Calls of its command within `scope` are then refused for a while. */
  report(call: SendingCall, scope: RefusalScope): void {
    const key = refusalKeysOf(call)[scope]
    this.#refusedUntilMs.delete(key)
    this.#refusedUntilMs.set(key, this.#clock.monotonicMs() + REFUSAL_MS)
  }

  refuses(call: SendingCall): boolean {
    for (const [key, untilMs] of this.#refusedUntilMs) {
      if (untilMs > this.#clock.monotonicMs()) break
      this.#refusedUntilMs.delete(key)
    }
    return (
      this.#refusedUntilMs.size > 0 && Object.values(refusalKeysOf(call)).some((key) => this.#refusedUntilMs.has(key))
    )
  }
}

function refusalKeysOf({ type, id, command, client }: SendingCall): Record<RefusalScope, string> {
  return {
    everybody: `${type}.${command}`,
    client: `${type}.${command} by ${client}`,
    sender: `${type}.${command} of ${id}`,
  }
}
