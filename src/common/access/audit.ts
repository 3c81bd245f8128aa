import type { Clock, Logger } from '../base/ports.js'

/** The message of every audit log line. Loggers must not filter these lines by level or rate-limit them. */
export const AUDIT = 'audit'

const FLUSH_INTERVAL_MS = 1_000

/** Who performed an audited action. */
export interface Actor {
  readonly user: string
  /** The address that the call came from. */
  readonly from: string
}

/**
 * Extra fields of an audit line. They must not contain user keys or values, nor error messages, which may quote them.
 */
export type AuditFields = Readonly<Record<string, unknown>>

/** Writes the audit log: who changed what, and who was denied access. */
export class AuditLog {
  readonly #logger: Logger
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onRejection: () => void
  readonly #writeCounts = new Map<string, { actor: Actor; outcome: string; writes: number }>()
  #cancelTimer: (() => void) | null = null

  constructor(logger: Logger, clock: Pick<Clock, 'setTimer'>, onRejection = () => {}) {
    this.#logger = logger
    this.#clock = clock
    this.#onRejection = onRejection
  }

  /** Logs one change. `outcome` is 'OK' or an error code. */
  logChange({ user, from }: Actor, action: string, outcome: string, fields: AuditFields = {}): void {
    this.#logger.log('info', AUDIT, { user, from, action, ...fields, outcome })
  }

  /** Logs data writes. They are aggregated per second, because an import makes millions. */
  logWrites(actor: Actor, writes: number, outcome: string): void {
    const name = `${actor.user} ${actor.from} ${outcome}`
    const sum = this.#writeCounts.get(name)
    if (sum === undefined) this.#writeCounts.set(name, { actor, outcome, writes })
    else sum.writes += writes
    this.#cancelTimer ??= this.#clock.setTimer(FLUSH_INTERVAL_MS, () => this.flush())
  }

  logRejection(from: string, reason: string): void {
    this.#onRejection()
    this.#logger.log('warn', 'access denied', { from, reason })
  }

  flush(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    for (const { actor, outcome, writes } of this.#writeCounts.values())
      this.logChange(actor, 'write', outcome, { writes })
    this.#writeCounts.clear()
  }
}
