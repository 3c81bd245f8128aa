import { randomBytes } from 'node:crypto'
import { messageOf } from '../../../app/for-runners.js'
import { appendLogs, LOG_RETENTION, type LogLine, trimLogs } from '../../deploy/logs.js'
import type { RunnerPorts } from '../ports.js'

type LogStoreDeps = Pick<RunnerPorts, 'db' | 'clock' | 'logger'>

/** Writes the logs of a runner's processes to the store, and keeps them within their retention. */
export class LogStore {
  readonly #deps: LogStoreDeps
  readonly #writerId = randomBytes(6).toString('base64url')
  readonly #trimming = new Set<string>()
  #batches = 0

  constructor(deps: LogStoreDeps) {
    this.#deps = deps
  }

  async append(app: string, lines: readonly LogLine[]): Promise<void> {
    const batch = this.#batches++
    const size = await appendLogs(this.#deps.db, app, `${this.#writerId}${batch}`, lines)
    if (size > LOG_RETENTION.bytes) void this.trim([app])
  }

  /** Deletes the apps' expired lines. Never rejects. */
  async trim(apps: readonly string[]): Promise<void> {
    const { db, clock, logger } = this.#deps
    for (const app of apps) {
      if (this.#trimming.has(app)) continue
      this.#trimming.add(app)
      await trimLogs(db, app, clock.wallMs()).catch((error: unknown) =>
        logger.log('warn', `the old logs of ${app} were not deleted: ${messageOf(error)}`),
      )
      this.#trimming.delete(app)
    }
  }
}
