import type { InboxSignal } from '../../../model/workflow/jobs/function-protocol.js'

/**
 * A turn hands out no further signal once they have started this many steps and async handlers. A full inbox could
 * otherwise exceed the run's limit on open steps. The run delivers the rest in turns of their own.
 */
const WORK_MAX = 100

/** What a turn knows of the run's inbox. */
export interface Inbox {
  /** Oldest first. */
  readonly signals: readonly InboxSignal[]
  /** The addresses that an earlier attempt at this turn has not listened for. Their signals hold back no others. */
  readonly unclaimed?: ReadonlySet<string>
}

interface QueuedSignalsDeps {
  /** Whether a handler that may take queued signals is set for this address. */
  canDeliver(address: string): boolean
  /** Whether any handler or open wait has this address. */
  hasListener(address: string): boolean
  /** Calls the handler, and returns how many steps and async handlers that has started. */
  deliver(signal: InboxSignal): number
}

/**
 * Gives queued signals to the handlers that one turn sets, before `ctx.onSignal` returns (decision 0122).
 *
 * The signals keep their order. Say that pause, resume and pause are queued. Setting the handler of pause delivers only
 * the first, and setting that of resume delivers the other two.
 */
export class QueuedSignals {
  readonly remaining: InboxSignal[]
  isDelivering = false
  readonly #unclaimed: Inbox['unclaimed']
  readonly #deps: QueuedSignalsDeps
  #workLeft: number

  /** A replay ignores `WORK_MAX`, because it must deliver every signal that the turn has recorded. */
  constructor({ signals, unclaimed }: Inbox, deps: QueuedSignalsDeps, { isReplay }: { isReplay: boolean }) {
    this.remaining = [...signals]
    this.#unclaimed = unclaimed
    this.#deps = deps
    this.#workLeft = isReplay ? Number.POSITIVE_INFINITY : WORK_MAX
  }

  /** Delivers signals until the next one has no handler. */
  deliver(): void {
    // A handler may set a handler. It must still return before the next signal is delivered.
    if (this.isDelivering) return
    this.isDelivering = true
    while (this.#workLeft > 0) {
      const next = this.remaining.find(
        ({ address }) => this.#deps.hasListener(address) || !this.#unclaimed?.has(address),
      )
      if (next === undefined || !this.#deps.canDeliver(next.address)) break
      this.remaining.splice(this.remaining.indexOf(next), 1)
      const work = this.#deps.deliver(next)
      this.#workLeft -= work
    }
    this.isDelivering = false
  }

  /**
   * Returns the addresses that nothing listens for, if their signals have held back one for a new handler. Say that A and B
   * are queued, and the turn sets a handler only for B. B waits behind A, whose handler might still be set. Only the end of
   * the turn shows that it was not, so the turn must be taken again.
   */
  findUnclaimed(newHandlers: readonly string[]): string[] {
    const addresses = this.remaining.map(({ address }) => address)
    const isClaimed = (address: string) => newHandlers.includes(address) || this.#deps.hasListener(address)
    const isObstacle = (address: string) => !isClaimed(address) && !this.#unclaimed?.has(address)
    const next = addresses.findIndex(isClaimed)
    const isHeldBack = next > 0 && newHandlers.includes(addresses[next]!) && addresses.slice(0, next).some(isObstacle)
    return isHeldBack ? addresses.filter(isObstacle) : []
  }
}
