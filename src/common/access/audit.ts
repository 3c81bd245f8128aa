import type { Clock, Logger } from '../base/ports.js'

/** The message of every line of the audit. Loggers neither filter these by level nor thin them out. */
export const AUDIT = 'audit'

const SUM_MS = 1_000

export interface Actor {
  readonly user: string
  /** The address that the call came from. */
  readonly from: string
}

/** Never keys or values of users, nor error messages, which may quote them. */
export type AuditFields = Readonly<Record<string, unknown>>

/** Logs who has changed what, and who was refused. */
export class Audit {
  readonly #logger: Logger
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onRefusal: () => void
  readonly #sums = new Map<string, { actor: Actor; outcome: string; writes: number }>()
  #cancelTimer: (() => void) | null = null

  constructor(logger: Logger, clock: Pick<Clock, 'setTimer'>, onRefusal = () => {}) {
    this.#logger = logger
    this.#clock = clock
    this.#onRefusal = onRefusal
  }

  /** `outcome`: OK, or an error code. */
  changed({ user, from }: Actor, action: string, outcome: string, fields: AuditFields = {}): void {
    this.#logger.log('info', AUDIT, { user, from, action, ...fields, outcome })
  }

  /** Summed up for a second, as an import has millions. */
  wrote(actor: Actor, writes: number, outcome: string): void {
    const name = `${actor.user} ${actor.from} ${outcome}`
    const sum = this.#sums.get(name)
    if (sum === undefined) this.#sums.set(name, { actor, outcome, writes })
    else sum.writes += writes
    this.#cancelTimer ??= this.#clock.setTimer(SUM_MS, () => this.flush())
  }

  refused(from: string, why: string): void {
    this.#onRefusal()
    this.#logger.log('warn', 'refused', { from, why })
  }

  flush(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    for (const { actor, outcome, writes } of this.#sums.values()) this.changed(actor, 'write', outcome, { writes })
    this.#sums.clear()
  }
}
