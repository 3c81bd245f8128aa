import assert from 'node:assert/strict'
import type { App, Priority } from '../../../src/app/index.js'

/** These are the limits in waiting-work/waiting-work.js. */
const PROVIDER = { users: ['export', 'lookup'], startsPerSecond: 30 }
const RENDERER = { users: ['export', 'preview'], concurrency: 3 }
/** Hosts estimate the cluster's time, so a limiter that moves to another host may see it jump. */
const CLOCK_ERROR_MS = 100
const BACKLOG = 200
const PRIORITIES: readonly Priority[] = [3, 1, 5]
const RESULT_TIMEOUT = '3m'

interface Attempt {
  readonly type: string
  readonly startMs: number
  readonly endMs: number
}

/** Keeps a backlog under two limits that other jobs share, an ordered queue, and a run that continues as new. */
export class WaitingWork {
  readonly #jobs: { readonly type: string; readonly id: string }[] = []
  #rounds = 0

  get jobCount(): number {
    return this.#jobs.length
  }

  async addRound(app: App): Promise<void> {
    const round = this.#rounds
    if (round === 0) await this.#begin(app)
    const options = { priority: PRIORITIES[round % PRIORITIES.length]!, fairnessKey: `tenant-${round % 2}` }
    await Promise.all(['export', 'lookup', 'preview'].map((type) => this.#startJob(app, type, options)))
    await app.start('notice', round, { id: `notice-${round}` })
    await app.getRun('subscription', 'subscription').signal('next', 'pay')
    this.#rounds++
  }

  /** Lets all work finish, and checks that no limit was exceeded and nothing is missing, repeated or out of order. */
  async finish(app: App): Promise<void> {
    await app.entity('journal', 'hurry').append!('now')
    const attempts: Attempt[] = []
    for (const { type, id } of this.#jobs) {
      const times = await app.getRun(type, id).result({ timeout: RESULT_TIMEOUT })
      attempts.push({ type, ...(times as Omit<Attempt, 'type'>) })
    }
    checkLimits(attempts)

    const rounds = Array.from({ length: this.#rounds }, (_, round) => round)
    await app.getRun('notice', `notice-${rounds.at(-1)}`).result({ timeout: RESULT_TIMEOUT })
    assert.deepEqual(await app.entity('journal', 'notices').read!(), rounds)

    const subscription = app.getRun('subscription', 'subscription')
    await subscription.signal('next', 'end')
    assert.equal(await subscription.result({ timeout: RESULT_TIMEOUT }), rounds.length)
    assert.deepEqual(await app.entity('journal', 'payments').read!(), rounds)
  }

  async #begin(app: App): Promise<void> {
    await app.start('subscription', 0, { id: 'subscription' })
    while (this.#jobs.length < BACKLOG) await this.#startJob(app, 'export', {})
  }

  async #startJob(app: App, type: string, options: { priority?: Priority; fairnessKey?: string }): Promise<void> {
    const id = `job-${this.#jobs.length}`
    this.#jobs.push({ type, id })
    await app.start(type, undefined, { id, ...options })
  }
}

function checkLimits(attempts: readonly Attempt[]): void {
  const rendered = attempts.filter(({ type }) => RENDERER.users.includes(type))
  const provided = attempts.filter(({ type }) => PROVIDER.users.includes(type))
  for (const { startMs: atMs } of attempts) {
    const running = rendered.filter(({ startMs, endMs }) => startMs <= atMs && atMs < endMs)
    assert.ok(running.length <= RENDERER.concurrency, `${running.length} jobs had the renderer at ${atMs}`)
    const recent = provided.filter(({ startMs }) => startMs <= atMs && atMs < startMs + 1_000 - CLOCK_ERROR_MS)
    assert.ok(recent.length <= PROVIDER.startsPerSecond, `${recent.length} jobs called the provider by ${atMs}`)
  }
}
