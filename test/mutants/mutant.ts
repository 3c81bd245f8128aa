import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { type SuiteName, suites } from '../sim/entities/seeds.js'

/** Maps the files that a patch changes to the simulation that runs them. The first match wins. */
const SIMULATIONS = [
  ['transactions', /^\+{3} b\/src\/(client|store)\/.*\btransactions\b/m],
  ['ttl', /^\+{3} b\/src\/(client\/locks|store\/.*\bttl|server\/backup\/chunks)\b/m],
  ['tables', /^\+{3} b\/src\/client\/tables\b/m],
  ['serverless', /^\+{3} b\/src\/app\/(deploy|runner|schedule|host\/routing\/waker)\b/m],
  ['workflows', /^\+{3} b\/src\/app\/(workflow|consumer|host\/runs|host\/consumers|entity\/shard-summary)\b/m],
  ['entities', /^\+{3} b\/src\/app\//m],
] as const

/** A deliberate bug that the tests must detect: a patch to the sources, preceded by `# field: value` header lines. */
export interface Mutant {
  readonly name: string
  /** The rule that the bug breaks. */
  readonly breaks: string
  /** A real problem of this kind, or its consequence. */
  readonly standsFor: string
  /**
   * The simulation that runs the patched code, or undefined for the main simulation of the store. It follows from the
   * patched files, unless the optional header `# simulation: NAME` names it.
   */
  readonly simulation: SuiteName | undefined
  /** A seed known to detect the bug, from the optional header `# quick: seed N`. `--quick` runs only such mutants. */
  readonly quickSeed: number | null
  /** Path of the patch. */
  readonly path: string
}

/** Reads all patches in a folder, sorted by name. Throws if a header is incomplete or invalid. */
export function readMutants(folder: string): readonly Mutant[] {
  const names = readdirSync(folder).filter((name) => name.endsWith('.patch'))
  return names.sort().map((file) => parseMutant(join(folder, file), readFileSync(join(folder, file), 'utf8')))
}

/** Parses `text`, the content of the patch at `path`. */
export function parseMutant(path: string, text: string): Mutant {
  const optional = (field: string) => text.match(new RegExp(`^# ${field}: (.+)$`, 'm'))?.[1]
  const required = (field: string): string => {
    const value = optional(field)
    if (value === undefined) throw new Error(`${path} has no line '# ${field}: …'`)
    return value
  }
  const name = basename(path, '.patch')
  if (required('name') !== name) throw new Error(`${path} has the name '${required('name')}'; expected '${name}'`)
  const quick = optional('quick')
  if (quick !== undefined && !/^seed \d+$/.test(quick)) {
    throw new Error(`${path} has the line '# quick: ${quick}'; expected '# quick: seed N'`)
  }
  const simulation = optional('simulation') ?? SIMULATIONS.find(([, files]) => files.test(text))?.[0]
  if (simulation !== undefined && !Object.hasOwn(suites, simulation)) {
    throw new Error(`${path} names the simulation '${simulation}'; expected one of ${Object.keys(suites).join(', ')}`)
  }
  return {
    name,
    breaks: required('breaks'),
    standsFor: required('stands for'),
    simulation: simulation as SuiteName | undefined,
    quickSeed: quick === undefined ? null : Number(quick.slice('seed '.length)),
    path,
  }
}
