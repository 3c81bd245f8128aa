import { runKiller, runTests } from './killers.js'
import { type Killer, type Mutant, SIMULATIONS, type Simulation } from './mutant.js'
import { stemOf, TEST_FILES, titlesIn } from './test-files.js'
import type { WorkingCopy } from './working-copy.js'

/** Tries the test files whose path contains `filter`, the most promising first. Returns null if none kills the mutant. */
export async function findTest(copy: WorkingCopy, mutant: Mutant, filter: string): Promise<Killer | null> {
  // The tests of conventions and mutants read the sources, so they notice the edit rather than the bug.
  const files = TEST_FILES.filter((file) => file.includes(filter) && !/^test\/(conventions|mutants)\//.test(file))
  for (const file of rankFiles(mutant, files)) {
    console.log(`  trying ${file}`)
    const results = await copy.withEdits(mutant.edits, () => runTests(copy.folder, [file]))
    const failed = results.find(({ error }) => error !== null)
    if (failed === undefined) continue
    const killer = { test: failed.test, title: failed.title }
    if (await kills(copy, killer, mutant)) return killer
  }
  return null
}

/** Tries the seeds that CI runs. Returns null if none kills the mutant. */
export async function findSeed(copy: WorkingCopy, mutant: Mutant, simulation: Simulation): Promise<Killer | null> {
  for (const seed of SIMULATIONS[simulation].seeds) {
    console.log(`  trying seed ${seed}`)
    const killer = { simulation, seed }
    if (await kills(copy, killer, mutant)) return killer
  }
  return null
}

async function kills(copy: WorkingCopy, killer: Killer, { edits }: Mutant): Promise<boolean> {
  const mutated = await copy.withEdits(edits, () => runKiller(copy.folder, killer))
  if (mutated.status !== 'failed') return false
  const baseline = await runKiller(copy.folder, killer)
  return baseline.status === 'passed'
}

/** Puts the file of the previous killer first, and then those with a title that shares rare words with the mutant. */
function rankFiles({ name, breaks, edits, killedBy }: Mutant, files: readonly string[]): string[] {
  const previous = killedBy !== undefined && 'test' in killedBy ? killedBy : undefined
  const wanted = wordsOf([name, breaks, previous?.title, ...edits.map(({ file }) => file)].join(' '))
  const titles = files.flatMap(titlesIn).map(wordsOf)
  const rarity = (word: string) =>
    Math.log(1 + titles.length / (1 + titles.filter((words) => words.includes(word)).length))
  const weights = new Map(wanted.map((word) => [word, rarity(word)]))
  const similarity = (text: string) => wordsOf(text).reduce((sum, word) => sum + (weights.get(word) ?? 0), 0)
  const scoreOf = (file: string): number => {
    if (stemOf(file) === previous?.test) return Number.MAX_VALUE
    return Math.max(0, ...titlesIn(file).map((title) => similarity(`${file} ${title}`)))
  }
  const scored = files.map((file) => ({ file, score: scoreOf(file) }))
  return scored.sort((a, b) => b.score - a.score).map(({ file }) => file)
}

/** Returns the first five letters of each longer word, so that "commits" matches "committed". */
function wordsOf(text: string): string[] {
  return [...new Set(text.toLowerCase().match(/\b[a-z]{4,5}/g))]
}
