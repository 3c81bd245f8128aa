import { BoundedMap } from '../../common/base/bounded.js'
import type { Logger } from '../../common/base/ports.js'

const SUBJECTS_MAX = 256

/** Logs a persistent problem only when it appears, changes or goes away, instead of at every retry. */
export class ProblemLog {
  readonly #logger: Logger
  /** The last problem logged for each subject, such as 'session to node 2 (control)', oldest first. */
  readonly #last = new BoundedMap<string, string>(SUBJECTS_MAX)

  constructor(logger: Logger) {
    this.#logger = logger
  }

  /** Reports the subject's current problem, or null if it has none. Returns whether anything was logged. */
  maybeLog(subject: string, problem: string | null): boolean {
    const last = this.#last.get(subject)
    if (last === (problem ?? undefined)) return false
    this.#last.delete(subject)
    if (problem === null) {
      this.#logger.log('info', `${subject}: works again`, { subject })
      return true
    }
    this.#last.set(subject, problem)
    this.#logger.log('warn', `${subject}: ${problem}`, { subject })
    return true
  }

  forget(subject: string): void {
    this.#last.delete(subject)
  }
}
