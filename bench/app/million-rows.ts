// Shows that an entity loads, answers and is deleted as fast with a million rows as with ten, on one deployed host with
// the default memory. The two sizes take turns, so that they meet the same noise.
import { setTimeout as sleep } from 'node:timers/promises'
import { runCommand } from '../../jepsen-like-tests/runner/command.js'
import { Ledger, Lines, textOf } from '../lib/apps/million-rows.js'
import { type Deployment, deployApp } from '../lib/overload/deployment.js'
import { MemorySampler } from '../lib/process-stats.js'
import { median, printTable } from '../lib/report.js'

const MiB = 1024 * 1024
const FEW_ROWS = 10
const BATCH_ROWS = 1_000
const PAGE_ROWS = 10
const WARM_UP_ENTITIES = 50
/** Steps of this size visit rows all over a ledger, so that the node's caches do not have them. */
const STRIDE = 104_729

type Size = 'small' | 'large'
type Operation = 'load and edit a row' | 'edit a row' | 'read a page' | 'delete'

class Scenario {
  readonly violations: string[] = []
  readonly #deployment: Deployment
  readonly #rows: Readonly<Record<Size, number>>
  readonly #timesMs = new Map<Operation, Record<Size, number[]>>()
  #turns = 0
  #warmUps = 0

  constructor(deployment: Deployment, rows: number) {
    this.#deployment = deployment
    this.#rows = { small: FEW_ROWS, large: rows }
  }

  async fill(): Promise<void> {
    const { app } = this.#deployment
    for (const size of ['small', 'large'] as const) {
      const rows = this.#rows[size]
      for (let added = 0; added < rows; added += BATCH_ROWS) {
        const count = Math.min(BATCH_ROWS, rows - added)
        this.#expect(`the last number of ${size}`, await app.entity(Ledger, size).add(count), added + count)
      }
      this.#expect(`the count of ${size}`, await this.#count(size), rows)
    }
  }

  /** A deploy replaces the host, so that the next call has to load its entity. */
  async measureLoads(rounds: number): Promise<void> {
    const deployment = this.#deployment
    for (let round = 0; round < rounds; round++) {
      const oldPids = deployment.hostPids()
      await deployment.deploy('million-rows')
      while (deployment.hostPids().some((pid) => oldPids.includes(pid))) await sleep(100)
      await this.#warmUp()
      await this.#takeTurns('load and edit a row', (size) => this.#edit(size))
    }
  }

  async measureCalls(calls: number): Promise<void> {
    for (let call = 0; call < calls; call++) await this.#takeTurns('edit a row', (size) => this.#edit(size))
    for (let call = 0; call < calls; call++) await this.#takeTurns('read a page', (size) => this.#readPage(size))
  }

  async measureDeletions(): Promise<void> {
    const { app } = this.#deployment
    await this.#warmUp()
    await this.#takeTurns('delete', (size) => app.entity(Ledger, size).remove())
    for (const size of ['small', 'large'] as const) {
      this.#expect(`the count of the deleted ${size}`, await this.#count(size), 0)
      this.#expect(`a row of the deleted ${size}`, await app.entity(Ledger, size).edit(1), null)
      this.#expect(`the first number of a new ${size}`, await app.entity(Ledger, size).add(1), 1)
    }
  }

  /** Only the log tells of a host that has died while it was being replaced anyway. */
  async checkLogs(): Promise<void> {
    const lines = (await this.#deployment.readLogs()).split('\n')
    this.violations.push(...lines.filter((line) => /MiB of memory|out of memory/.test(line)))
  }

  print(): void {
    printTable(
      ['median ms', 'samples', `${FEW_ROWS} rows`, `${this.#rows.large} rows`, 'ratio'],
      [...this.#timesMs].map(([operation, { small, large }]) => {
        const figures = [median(small), median(large), median(large) / median(small)]
        return [operation, large.length, ...figures.map((figure) => figure.toFixed(2))]
      }),
    )
  }

  /** Runs all measured code on other entities. */
  async #warmUp(): Promise<void> {
    for (let left = WARM_UP_ENTITIES; left > 0; left--) {
      const ledger = this.#deployment.app.entity(Ledger, `warm-up-${this.#warmUps++}`)
      await ledger.edit(await ledger.add(1))
      await ledger.remove()
    }
  }

  async #takeTurns(operation: Operation, action: (size: Size) => Promise<unknown>): Promise<void> {
    const timesMs = this.#timesMs.getOrInsert(operation, { small: [], large: [] })
    this.#turns++
    for (const size of this.#turns % 2 === 0 ? (['small', 'large'] as const) : (['large', 'small'] as const)) {
      const startedMs = performance.now()
      await action(size)
      timesMs[size].push(performance.now() - startedMs)
    }
  }

  async #edit(size: Size): Promise<void> {
    const seq = 1 + ((this.#turns * STRIDE) % this.#rows[size])
    this.#expect(`row ${seq} of ${size}`, await this.#deployment.app.entity(Ledger, size).edit(seq), textOf(seq))
  }

  async #readPage(size: Size): Promise<void> {
    const lines = this.#deployment.app.index(Ledger, Lines)
    const { rows } = await lines.scanPage({ prefix: [size], reverse: true, limit: PAGE_ROWS })
    this.#expect(`the end of a page of ${size}`, rows.at(-1)?.text, textOf(this.#rows[size] - PAGE_ROWS + 1))
  }

  #count(size: Size): Promise<number> {
    return this.#deployment.app.index(Ledger, Lines).count({ prefix: [size] })
  }

  #expect(what: string, actual: unknown, expected: unknown): void {
    if (actual !== expected) this.violations.push(`${what} is ${actual}; expected ${expected}`)
  }
}

await runCommand(
  {
    name: 'bench -- million-rows',
    about: 'Compares an entity with many rows and one with ten, on a deployed host. Needs Linux and two cores.',
    settings: {
      rows: { value: 1_000_000, min: FEW_ROWS, max: 10_000_000, about: 'number of rows of the large entity' },
      loads: { value: 5, min: 1, max: 100, about: 'number of deploys, after each of which both entities are loaded' },
      calls: { value: 500, min: 1, max: 100_000, about: 'number of edits and of pages, for each entity' },
    },
    secondsMax: ({ rows, loads, calls }) => 120 + rows / 1_000 + 60 * loads + calls / 10,
  },
  async ({ rows, loads, calls }, scope) => {
    const deployment = await deployApp({ module: 'million-rows', isScaled: false }, scope)
    const memory = new MemorySampler(() => deployment.hostPids())
    scope.defer('a sampler', () => memory.stop())
    const scenario = new Scenario(deployment, rows)
    const phases = {
      'filling and counting': () => scenario.fill(),
      loads: () => scenario.measureLoads(loads),
      calls: () => scenario.measureCalls(calls),
      deletions: () => scenario.measureDeletions(),
    }
    for (const [name, run] of Object.entries(phases)) {
      const [startedMs, endedHosts] = [performance.now(), await deployment.countEndedHosts()]
      await run()
      const seconds = (performance.now() - startedMs) / 1_000
      console.log(`${name}: ${seconds.toFixed(1)} s, with a host of at most ${Math.round(memory.takePeak() / MiB)} MiB`)
      const hasDied = (await deployment.countEndedHosts()) > endedHosts + (name === 'loads' ? loads : 0)
      if (hasDied) scenario.violations.push(`a host has died during the phase "${name}"`)
    }
    await scenario.checkLogs()
    scenario.print()
    return scenario.violations
  },
)
