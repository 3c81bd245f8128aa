import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { expect, vi } from 'vitest'
import type { Cluster } from './cluster.js'

const PROGRAM = fileURLToPath(new URL('traffic-main.js', import.meta.url))
const RESUME_MS_MAX = 300_000

export interface CallerReport {
  readonly name: string
  /** The id of the caller's own counter. */
  readonly id: string
  calls: number
  /** The time and the error of each call whose first attempt has failed. */
  readonly failures: string[]
  /** The failed calls that could not be repeated, and may or may not have been applied. */
  givenUp: number
  readonly answers: number[]
  /** The longest time that a call took, with all its attempts. */
  slowestMs: number
  /** The counter's value, once all calls have ended. */
  count?: number
}

export interface Report {
  /** For how long every call has succeeded. */
  readonly servedMs: number
  readonly callers: readonly CallerReport[]
}

/** The callers of traffic-main.ts, on the cluster's machine. */
export class Traffic {
  readonly #child: ChildProcess
  readonly #closed: Promise<unknown>
  #report: Report = { servedMs: 0, callers: [] }

  constructor(cluster: Cluster, namespace: string, callers: readonly string[]) {
    const command = ['NODE_EXTRA_CA_CERTS=certs/client/ca.crt', process.execPath, PROGRAM, namespace, ...callers]
    this.#child = spawn('env', [...cluster.login, ...command], { stdio: ['pipe', 'pipe', 'inherit'] })
    this.#closed = once(this.#child, 'close')
    createInterface(this.#child.stdout!).on('line', (line) => {
      this.#report = JSON.parse(line)
    })
  }

  /** Waits for a stretch, beginning now or later, in which every call succeeds. */
  async waitUntilServed(stretchMs: number): Promise<void> {
    const startMs = performance.now()
    const check = () => {
      const { servedMs, callers } = this.#report
      const message = `service has not resumed: ${callers.flatMap(({ failures }) => failures.slice(-1)).join('\n')}`
      expect(Math.min(servedMs, performance.now() - startMs), message).toBeGreaterThan(stretchMs)
    }
    const exited = this.#closed.then(() => expect.unreachable('the callers have exited'))
    await Promise.race([vi.waitFor(check, { timeout: RESUME_MS_MAX, interval: 500 }), exited])
  }

  /** Waits until every call has ended. */
  async finish(): Promise<readonly CallerReport[]> {
    this.stop()
    await this.#closed
    expect(this.#child.exitCode, 'the exit code of the callers').toBe(0)
    return this.#report.callers
  }

  stop(): void {
    this.#child.stdin!.end()
  }
}

/** Every call has counted once, and no two have got the same answer. Only calls that were given up leave a doubt. */
export function expectExactCounts(reports: readonly CallerReport[]): void {
  for (const { name, calls, givenUp, answers, count } of reports) {
    expect(new Set(answers).size, `the distinct answers to ${name}`).toBe(calls - givenUp)
    expect(count, `the count of ${name}`).toBeGreaterThanOrEqual(Math.max(calls - givenUp, ...answers))
    expect(count, `the count of ${name}`).toBeLessThanOrEqual(calls)
  }
}

/** Describes a step's calls in one line, and adds the first failures of each caller. */
export function describeCalls(step: string, reports: readonly CallerReport[]): string {
  const total = (of: (report: CallerReport) => number) => reports.reduce((sum, report) => sum + of(report), 0)
  const failed = total(({ failures }) => failures.length)
  const slowestMs = Math.max(...reports.map((report) => report.slowestMs))
  const details = reports
    .filter(({ failures }) => failures.length > 0)
    .map(({ name, failures }) => `  ${name}: ${failures.length}, as in ${failures[0]!.slice(0, 200)}`)
  const summary = `${failed} of ${total(({ calls }) => calls)} calls failed, and the slowest took ${slowestMs} ms`
  return [`${step}: ${summary}`, ...details].join('\n')
}
