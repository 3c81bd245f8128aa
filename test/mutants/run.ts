import { availableParallelism } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { findDetection } from './detection.js'
import { type Mutant, readMutants } from './mutant.js'
import { DETECTION_RATE_MIN, formatResult, formatTable, type MutantResult, verdictOf } from './report.js'
import { SavedResults } from './saved-results.js'
import { blackBox } from './test-suites.js'
import { WorkingCopy } from './working-copy.js'

const usage = `usage: npm run sim -- mutants [--quick] [--only NAME,…] [--seeds N] [--seeds-only] [--jobs N] [--soak] [--save FILE]
  Applies each mutant (a known bug) to a copy of this checkout, and reports the first test that detects it. Tries a few simulation seeds,
  then scenario, property and exhaustive tests, then the remaining seeds. Code with a simulation of its own faces only that and its scenarios.
  Fails if fewer than ${DETECTION_RATE_MIN * 100} % are detected, or if a mutant no longer applies or compiles.
  --quick         only mutants with a quickSeed; tries that seed first, and requires all to be detected
  --only NAME,…   only these mutants
  --seeds N       only the first N of the simulation's CI seeds (default: all)
  --seeds-only    skip the other tests, to show what random simulation finds by itself
  --tests TEXT,…  only test files whose path contains one of these strings
  --jobs N        number of processes that run seeds (default: one per core)
  --soak          also run tests with real processes if nothing else detects a mutant
  --save FILE     save the results in FILE, and reuse those for unchanged mutants and sources
  --list          describe all mutants`

const root = dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url)))))
const { values } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    only: { type: 'string' },
    seeds: { type: 'string' },
    'seeds-only': { type: 'boolean', default: false },
    tests: { type: 'string', default: '' },
    jobs: { type: 'string' },
    soak: { type: 'boolean', default: false },
    save: { type: 'string' },
    list: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})

process.exitCode = await main()

async function main(): Promise<number> {
  if (values.help) return print(usage)
  const all = readMutants(join(root, 'test', 'mutants'))
  if (values.list) return print(all.map(describe).join('\n'))
  const requested = values.only === undefined ? all : selectByName(all, values.only.split(','))
  const chosen = values.quick ? requested.filter(({ quickSeed }) => quickSeed !== null) : requested
  const saved =
    values.save === undefined ? null : new SavedResults({ path: values.save, root, testSelection: testSelection() })
  const copy = new WorkingCopy(root)
  try {
    const rows: MutantResult[] = []
    for (const mutant of chosen) {
      const cached = saved?.find(mutant) ?? null
      const row = cached === null ? await testMutant(copy, mutant) : { mutant, search: cached }
      if (cached === null && row.search !== undefined) saved?.add(mutant, row.search)
      rows.push(row)
      print(formatResult(row))
    }
    print(formatTable(rows))
    const verdict = verdictOf(rows, values.quick ? 1 : DETECTION_RATE_MIN)
    print(verdict.text)
    return verdict.hasPassed ? 0 : 1
  } finally {
    copy.remove()
  }
}

/** Describes which tests this run tries. A saved "not detected" is only reused for the same selection. */
function testSelection(): string {
  return `${values.seeds ?? 'all'} seeds${values['seeds-only'] ? ' only' : values.tests}${values.soak ? ', soak' : ''}${values.quick ? ', quick' : ''}`
}

async function testMutant(copy: WorkingCopy, mutant: Mutant): Promise<MutantResult> {
  const failure = await copy.apply(mutant)
  if (failure !== null) return { mutant, failure }
  const jobs = values.jobs === undefined ? availableParallelism() : parseInteger('jobs', values.jobs)
  const seeds = values.seeds === undefined ? null : parseInteger('seeds', values.seeds)
  const soak = values.soak ? blackBox : []
  const options = { folder: copy.folder, jobs, seeds, tests: values['seeds-only'] ? [] : values.tests.split(','), soak }
  const firstSeed = values.quick ? mutant.quickSeed : null
  return { mutant, search: await findDetection({ ...options, firstSeed, simulation: mutant.simulation }) }
}

function selectByName(all: readonly Mutant[], names: readonly string[]): readonly Mutant[] {
  return names.map((name) => {
    const found = all.find((mutant) => mutant.name === name)
    if (found === undefined)
      throw new Error(`there is no mutant ${name}; there are ${all.map((each) => each.name).join(', ')}`)
    return found
  })
}

function describe({ name, breaks, standsFor }: Mutant): string {
  return `${name}\n  breaks: ${breaks}\n  stands for: ${standsFor}`
}

function parseInteger(name: string, text: string): number {
  const number = Number(text)
  if (!Number.isSafeInteger(number) || number < 0)
    throw new Error(`--${name} is '${text}'; expected a non-negative integer`)
  return number
}

function print(text: string): 0 {
  console.log(text)
  return 0
}
