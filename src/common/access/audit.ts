import type { Clock, Logger } from '../base/ports.js'

/** The message of every audit log line. Loggers must not filter these lines by level or rate-limit them. */
export const AUDIT = 'audit'

const FLUSH_INTERVAL_MS = 1_000
/** A user's further calls in one interval are only counted, because a service can make tens of thousands. */
const CALL_LINES_MAX = 20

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

/** What a call was made on. Entity ids are user data, so the log gets only their hash. */
export interface AuditedCall {
  readonly app: string
  readonly type: string
  readonly idHash: number
  readonly command?: string
  /** A repair always gets a line of its own. */
  readonly isRepair: boolean
}

/** Changes that share one line. `unit` is the field that has their number. */
interface Tally {
  readonly actor: Actor
  readonly action: string
  readonly outcome: string
  readonly target?: Pick<AuditedCall, 'app' | 'type'>
  readonly unit: 'writes' | 'calls'
  count: number
}

/** Writes the audit log: who changed what, and who was denied access. */
export class AuditLog {
  readonly #logger: Logger
  readonly #clock: Pick<Clock, 'setTimer'>
  readonly #onRejection: () => void
  readonly #tallies = new Map<string, Tally>()
  /** By user, the number of calls since the last flush. */
  readonly #recentCalls = new Map<string, number>()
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
    this.#add({ actor, action: 'write', outcome, unit: 'writes', count: writes })
    this.#scheduleFlush()
  }

  /** Logs a call on an entity or run. */
  logCall(actor: Actor, action: string, outcome: string, { isRepair, ...call }: AuditedCall): void {
    const calls = (this.#recentCalls.get(actor.user) ?? 0) + 1
    this.#recentCalls.set(actor.user, calls)
    if (isRepair || calls <= CALL_LINES_MAX) this.logChange(actor, action, outcome, call)
    else this.#add({ actor, action, outcome, target: { app: call.app, type: call.type }, unit: 'calls', count: 1 })
    this.#scheduleFlush()
  }

  logRejection(from: string, reason: string): void {
    this.#onRejection()
    this.#logger.log('warn', 'access denied', { from, reason })
  }

  flush(): void {
    this.#cancelTimer?.()
    this.#cancelTimer = null
    for (const { actor, action, outcome, target, unit, count } of this.#tallies.values())
      this.logChange(actor, action, outcome, { ...target, [unit]: count })
    this.#tallies.clear()
    this.#recentCalls.clear()
  }

  #add(added: Tally): void {
    const { actor, action, outcome, target } = added
    const name = `${actor.user} ${actor.from} ${action} ${outcome} ${target?.type}`
    const tally = this.#tallies.get(name)
    if (tally === undefined) this.#tallies.set(name, added)
    else tally.count += added.count
  }

  #scheduleFlush(): void {
    this.#cancelTimer ??= this.#clock.setTimer(FLUSH_INTERVAL_MS, () => this.flush())
  }
}
