import { BoundedSet } from '../../../../common/base/bounded.js'
import type { Call } from '../../../model/entity/machine.js'
import { type Failure, unavailable } from '../../base/messages.js'
import type { HeldCalls } from '../../owner/driver.js'
import type { Shard } from '../../owner/shard.js'

/** The earlier start may have been lost. Its sender repeats the later one once the earlier has been answered. */
const HOLD_MS = 1_000
/** A start that follows one which has been forgotten is only delayed. */
const RECENT_STARTS_MAX = 1_024

export const FOLLOWS_ANOTHER: Failure = unavailable('an earlier start for the same queue is still on its way')

/**
 * Runs the starts that one sender has for a queue in their order. The sender does not wait for an answer between them,
 * and each names the one that it `follows`. They go to different runs, whose loads can end in any order.
 */
export class StartOrder {
  readonly #shard: Shard
  /** The ids of the calls that have an outcome. A later commit of the shard cannot be durable before theirs. */
  readonly #recent = new BoundedSet<string>(RECENT_STARTS_MAX)
  /** What resumes a held call, by the id of the call that it follows. */
  readonly #held = new Map<string, () => void>()

  constructor(shard: Shard) {
    this.#shard = shard
  }

  isEarly({ follows }: Call): boolean {
    return follows !== undefined && !this.#recent.has(follows)
  }

  /** Returns true if the first call has to wait. `resume` is then called later, or the calls fail. */
  maybeHold({ calls: [call], respond }: HeldCalls, resume: () => void): boolean {
    if (call?.follows === undefined || !this.isEarly(call)) return false
    const { follows } = call
    const { clock } = this.#shard.host.ports
    const release = () => {
      cancelTimer()
      clock.defer(resume)
    }
    const cancelTimer = clock.setTimer(HOLD_MS, () => {
      // A retry of the call may have taken its place.
      if (this.#held.get(follows) === release) this.#held.delete(follows)
      respond(FOLLOWS_ANOTHER)
    })
    this.#held.set(follows, release)
    return true
  }

  afterCalls(calls: readonly Call[]): void {
    for (const { id, queue } of calls) {
      if (queue === undefined) continue
      this.#recent.add(id)
      this.#held.get(id)?.()
      this.#held.delete(id)
    }
  }
}
