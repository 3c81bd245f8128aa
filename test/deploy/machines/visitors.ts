import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { finished } from 'node:stream/promises'
import { expect } from 'vitest'
import { eventually } from './eventually.js'
import { CHECKOUT } from './rack.js'
import { PUBLIC_CA, type Site } from './site.js'

const PROGRAM = `${CHECKOUT}/dist/test/deploy/machines/visitors-main.js`

export type Kind = 'http' | 'socket' | 'workflow'

export interface Report {
  /** The number of HTTP requests, including repeated ones. */
  readonly requests: number
  /** The HTTP requests that had to be repeated, and the commands that the browser client gave up. */
  readonly failures: readonly string[]
  /** The longest time that any one operation took, with its retries. */
  readonly pausesMs: Readonly<Record<Kind, number>>
  /** The answers that the model rules out. */
  readonly violations: readonly string[]
  /** For how long no operation has failed or been slow. */
  readonly servedMs: number
}

/** Eight visitors who send commands and reads over HTTP, use sockets, and wait for workflows. */
export class Visitors {
  readonly #child: ChildProcess
  #report: Report | undefined

  private constructor({ operator }: Site) {
    const command = [...operator.login, `NODE_EXTRA_CA_CERTS=${PUBLIC_CA}`, '/usr/local/bin/node', PROGRAM]
    this.#child = spawn('env', command, { stdio: ['pipe', 'pipe', 'inherit'] })
    createInterface(this.#child.stdout!).on('line', (line) => {
      this.#report = JSON.parse(line)
    })
  }

  static async start(site: Site): Promise<Visitors> {
    const visitors = new Visitors(site)
    await visitors.waitUntilServed(2_000)
    return visitors
  }

  get report(): Report {
    return this.#report ?? expect.unreachable('the visitors have not been served yet')
  }

  /** Waits for a stretch in which every visitor is served. By default, that outlasts the expiry of a runner. */
  async waitUntilServed(stretchMs = 7_000): Promise<void> {
    const startMs = performance.now()
    await eventually(() => {
      const { servedMs, pausesMs, failures } = this.report
      const message = `service has not returned: ${JSON.stringify({ pausesMs, lastFailure: failures.at(-1) })}`
      expect(Math.min(servedMs, performance.now() - startMs), message).toBeGreaterThan(stretchMs)
    })
  }

  /** Waits until every operation has ended, and every watch has the final value. */
  async finish(): Promise<Report> {
    this.#child.stdin!.end()
    await eventually(() => expect(this.#child.exitCode, 'the exit code of the visitors').toBe(0))
    await finished(this.#child.stdout!)
    return this.report
  }
}
