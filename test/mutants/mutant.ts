import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { parse as parseYaml, stringify } from 'yaml'
import { z } from 'zod'
import { suites } from '../sim/entities/seeds.js'
import { CI_SEEDS } from '../sim/runner/ci-seeds.js'

const FOLDER = 'test/mutants'

export const SIMULATIONS = {
  store: { seeds: CI_SEEDS, program: new URL('../sim/runner/worker.js', import.meta.url) },
  ...suites,
}

export type Simulation = keyof typeof SIMULATIONS

export interface TestKiller {
  /** The path of the file without its tier and extension, such as `test/store/raft/election`. */
  readonly test: string
  /** The title as Vitest prints it, without those of the enclosing `describe` blocks. */
  readonly title: string
}

export interface SeedKiller {
  readonly simulation: Simulation
  readonly seed: number
}

/** A test or seed that fails with a mutant, and passes without it. */
export type Killer = TestKiller | SeedKiller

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
  /** Missing only in a new mutant, until `--find` records it. */
  readonly killedBy?: Killer | undefined
  /** The changes to the sources, which are applied in order. */
  readonly edits: readonly Edit[]
}

const MutantFile = z.strictObject({
  breaks: z.string(),
  standsFor: z.string(),
  killedBy: z
    .union([
      z.strictObject({ test: z.string(), title: z.string() }),
      z.strictObject({ simulation: z.enum(Object.keys(SIMULATIONS) as Simulation[]), seed: z.int() }),
    ])
    .optional(),
  edits: z.array(z.strictObject({ file: z.string(), text: z.string().min(1), replacement: z.string() })).min(1),
})

/** Reads all mutants of a checkout, sorted by name. Throws if one is incomplete or invalid. */
export function readMutants(root: string): readonly Mutant[] {
  const folder = join(root, FOLDER)
  const names = readdirSync(folder).filter((name) => name.endsWith('.yaml'))
  return names.sort().map((file) => parseMutant(join(folder, file), readFileSync(join(folder, file), 'utf8')))
}

/** Parses `yaml`, the content of the file at `path`. */
export function parseMutant(path: string, yaml: string): Mutant {
  const parsed = MutantFile.safeParse(parseYaml(yaml))
  if (!parsed.success) throw new Error(`${path} is not a valid mutant:\n${z.prettifyError(parsed.error)}`)
  return { name: basename(path, '.yaml'), ...parsed.data }
}

/** Writes `killedBy` into the file of a mutant, and keeps the formatting of the rest. */
export function recordKiller(root: string, name: string, killedBy: Killer): void {
  const path = join(root, FOLDER, `${name}.yaml`)
  const field = stringify({ killedBy }, { lineWidth: 0, singleQuote: true })
  const rest = readFileSync(path, 'utf8').replace(/^killedBy:.*\n( .*\n)*/m, '')
  writeFileSync(
    path,
    rest.replace(/^(?=edits:)/m, () => field),
  )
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
