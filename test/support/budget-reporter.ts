import { mkdirSync, writeFileSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import type { Reporter, TestModule, Vitest } from 'vitest/node'

export interface FileTime {
  readonly path: string
  readonly seconds: number
}

/** How many seconds a file may take on two 2 GHz cores, with all its cases. The first pattern that matches applies. */
const BUDGETS: readonly (readonly [pattern: RegExp, seconds: number])[] = [
  // All tests of the packages are in this file, so that they share one installation.
  [/^test\/packages\/packages\./, 600],
  [/\.slow\.test\.ts$/, 60],
]
const DEFAULT_BUDGET_SECONDS = 10

function budgetOf(path: string): number {
  return BUDGETS.find(([pattern]) => pattern.test(path))?.[1] ?? DEFAULT_BUDGET_SECONDS
}

/** Returns a line for each file that took longer than its budget. */
export function overBudget(files: readonly FileTime[]): string[] {
  return files
    .filter(({ path, seconds }) => seconds > budgetOf(path))
    .map(({ path, seconds }) => `${seconds.toFixed(1).padStart(7)} s of ${budgetOf(path)} s  ${path}`)
}

/**
 * The Vitest reporter behind `npm test -- --budgets`. It saves how long each file took, including its hooks, and lists
 * the files over their budget. It never fails a run, because the times depend on the machine.
 */
export default class BudgetReporter implements Reporter {
  #root = ''
  #timesPath = ''

  onInit({ config }: Vitest): void {
    const shard = config.shard === undefined ? '' : `-${config.shard.index}`
    this.#root = config.root
    this.#timesPath = join(config.root, 'dist', 'test-times', `${process.env.HOLDFAST_TIER ?? 'default'}${shard}.tsv`)
  }

  onTestRunEnd(modules: readonly TestModule[]): void {
    const files = modules.map((file) => this.#timeOf(file)).sort((a, b) => b.seconds - a.seconds)
    mkdirSync(dirname(this.#timesPath), { recursive: true })
    writeFileSync(this.#timesPath, files.map(({ path, seconds }) => `${seconds.toFixed(2)}\t${path}\n`).join(''))

    const lines = overBudget(files)
    if (lines.length > 0) console.log(`Files over their time budget (see CONTRIBUTING.md):\n${lines.join('\n')}`)
    console.log(`The times of all files are in ${relative('.', this.#timesPath)}`)
  }

  #timeOf(file: TestModule): FileTime {
    const path = relative(this.#root, file.moduleId)
    return { path, seconds: file.diagnostic().duration / 1000 }
  }
}
