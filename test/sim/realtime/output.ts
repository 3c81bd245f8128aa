import { isDeepStrictEqual } from 'node:util'
import { z } from 'zod'
import { type App, expose, fn } from '../../../src/app/index.js'
import type { ClientError } from '../../../src/browser/index.js'
import type { Ledger } from '../entities/ledger.js'
import type { World } from '../entities/world.js'
import type { Page } from './page.js'
import type { Workload } from './workload.js'

const CHUNKS = 8

interface Reading {
  readonly page: Page
  readonly id: string
  /** The position of each event that the page has got. */
  readonly positions: string[]
  isDone: boolean
}

/** Players start runs and read their output. Each start must create at most one run, and each event must arrive once. */
export class OutputWorkload implements Workload {
  readonly #world: World
  readonly #count
  readonly #readings: Reading[] = []
  /** The runs that have executed each start, by its input. */
  readonly #runsByStart = new Map<number, Set<string>>()
  #starts = 0

  constructor(world: World) {
    this.#world = world
    this.#count = fn('count', { input: z.int(), shards: 1, maxAttempts: 100 }, async (ctx, start: number) => {
      this.#runsByStart.set(start, (this.#runsByStart.get(start) ?? new Set<string>()).add(ctx.runId))
      for (let chunk = 0; chunk < CHUNKS; chunk++) {
        await world.sleep(400)
        ctx.write(chunk)
      }
      return start
    })
  }

  definitions(): readonly object[] {
    return [this.#count]
  }

  exposures() {
    return [expose(this.#count, { operations: ['start', 'result', 'output'], authorize: 'everybody' })]
  }

  play(page: Page): void {
    if (page.kind === 'player') page.repeat(12_000, () => this.#world.spawn(this.#startAndRead(page)))
  }

  unsettled(): string[] {
    const open = this.#readings.filter(({ page, isDone }) => page.isOpen && !isDone)
    return open.map(({ page, id }) => `${page.name} is still reading the run ${id}`)
  }

  async verify(_: Ledger, app: App): Promise<string[]> {
    const problems = [...this.#runsByStart].flatMap(([start, ids]) => (ids.size > 1 ? `start ${start} ran twice` : []))
    for (const { page, id, positions, isDone } of this.#readings) {
      if (!isDone) continue
      const stored: string[] = []
      for await (const { position } of app.getRun('count', id).output()) stored.push(position)
      this.#world.count('outputs read')
      if (!isDeepStrictEqual(positions, stored))
        problems.push(`${page.name} got [${positions}] of the output [${stored}]`)
    }
    return problems
  }

  async #startAndRead(page: Page): Promise<void> {
    const start = this.#starts++
    const run = await page.client.start('count', start).catch(() => null)
    if (run === null) return
    const reading: Reading = { page, id: run.id, positions: [], isDone: false }
    this.#readings.push(reading)
    try {
      for await (const { position } of run.output()) reading.positions.push(position)
      if ((await run.result()) !== start) this.#world.report([`${page.name} got the result of another run`])
      reading.isDone = true
    } catch (error) {
      if (page.isOpen || (error as ClientError).code !== 'CANCELLED') throw error
    }
  }
}
