import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parse as parseYaml } from 'yaml'
import { z } from 'zod'
import { type SuiteName, suites } from '../sim/entities/seeds.js'

/** Maps the files that a mutant changes to the simulation that runs them. The first match wins. */
const SIMULATIONS = [
  ['transactions', /^src\/(client|store)\/.*\btransactions\b/],
  ['ttl', /^src\/(client\/locks|store\/.*\bttl|server\/backup\/chunks)\b/],
  ['buckets', /^src\/client\/buckets\b/],
  ['tables', /^src\/client\/tables\b/],
  ['serverless', /^src\/(platform|app\/model\/schedule|app\/runtime\/routing\/waker)\b/],
  ['functions', /^src\/app\/.*\/(functions|journal-\w+|transaction-resolver)\b/],
  ['workflows', /^src\/app\/.*\/(workflow|consumers?|limit|drivers|worker|values(?=\/)|step-key|shard-summary)\b/],
  ['entities', /^src\/app\//],
] as const

/** Replaces `text`, which must occur exactly once in `file`. The path is relative to the repository root. */
export interface Edit {
  readonly file: string
  readonly text: string
  readonly replacement: string
}

/** A deliberate bug that the tests must detect. It is stored as a YAML file with these fields. */
export interface Mutant {
  /** The name of the file, without its extension. */
  readonly name: string
  /** The rule that the bug breaks. */
  readonly breaks: string
  /** A real problem of this kind, or its consequence. */
  readonly standsFor: string
  /**
   * The simulation that runs the edited code, or undefined for the main simulation of the store. By default, it
   * follows from the edited files.
   */
  readonly simulation: SuiteName | undefined
  /** A seed known to detect the bug, if there is one. `--quick` runs only such mutants. */
  readonly quickSeed: number | null
  /** The changes to the sources, which are applied in order. */
  readonly edits: readonly Edit[]
}

const MutantFile = z.strictObject({
  breaks: z.string(),
  standsFor: z.string(),
  simulation: z.enum(Object.keys(suites) as SuiteName[]).optional(),
  quickSeed: z.int().optional(),
  edits: z.array(z.strictObject({ file: z.string(), text: z.string().min(1), replacement: z.string() })).min(1),
})

/** Reads all mutants in a folder, sorted by name. Throws if one is incomplete or invalid. */
export function readMutants(folder: string): readonly Mutant[] {
  const names = readdirSync(folder).filter((name) => name.endsWith('.yaml'))
  return names.sort().map((file) => parseMutant(join(folder, file), readFileSync(join(folder, file), 'utf8')))
}

/** Parses `yaml`, the content of the file at `path`. */
export function parseMutant(path: string, yaml: string): Mutant {
  const parsed = MutantFile.safeParse(parseYaml(yaml))
  if (!parsed.success) throw new Error(`${path} is not a valid mutant:\n${z.prettifyError(parsed.error)}`)
  const { breaks, standsFor, simulation, quickSeed, edits } = parsed.data
  return {
    name: basename(path, '.yaml'),
    breaks,
    standsFor,
    simulation: simulation ?? simulationOf(edits),
    quickSeed: quickSeed ?? null,
    edits,
  }
}

function simulationOf(edits: readonly Edit[]): SuiteName | undefined {
  const match = SIMULATIONS.find(([, pattern]) => edits.some(({ file }) => pattern.test(file)))
  return match?.[0]
}

/**
 * Applies edits to the sources in `root`, without writing them. Returns the new content of each edited file by its
 * path. Throws if a text is missing or ambiguous.
 */
export function editSources(root: string, edits: readonly Edit[]): Map<string, string> {
  const sources = new Map<string, string>()
  for (const { file, text, replacement } of edits) {
    const source = sources.get(file) ?? readFileSync(join(root, file), 'utf8')
    const parts = source.split(text)
    const count = parts.length - 1
    if (count !== 1) throw new Error(`${file} contains this text ${count} times; expected exactly once:\n${text}`)
    sources.set(file, parts.join(replacement))
  }
  return sources
}
