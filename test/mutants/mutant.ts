import { readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import type { SuiteName } from '../sim/entities/seeds.js'

const SIMULATIONS = [
  ['workflows', /^\+{3} b\/src\/(flow|consumer|host\/runs|host\/consumers|entity\/summary)\b/m],
  ['entities', /^\+{3} b\/src\/(entity|host)\//m],
] as const

/** A bug that is planted on purpose: a patch for the sources with a header that describes it. */
export interface Mutant {
  readonly name: string
  /** The rule that the bug breaks. */
  readonly breaks: string
  /** A real problem of this kind, or its consequence. */
  readonly standsFor: string
  /** For code above the store, which none of its tests runs: the simulation that does. */
  readonly simulation: SuiteName | undefined
  /** Path of the patch. */
  readonly path: string
}

/** All patches of a folder, by name. Throws if one lacks its header. */
export function readMutants(folder: string): readonly Mutant[] {
  const names = readdirSync(folder).filter((name) => name.endsWith('.patch'))
  return names.sort().map((file) => readMutant(join(folder, file)))
}

function readMutant(path: string): Mutant {
  const text = readFileSync(path, 'utf8')
  const said = (what: string): string => {
    const found = text.match(new RegExp(`^# ${what}: (.+)$`, 'm'))?.[1]
    if (found === undefined) throw new Error(`${path} has no line '# ${what}: …'`)
    return found
  }
  const name = basename(path, '.patch')
  if (said('name') !== name) throw new Error(`${path} calls itself ${said('name')}`)
  const simulation = SIMULATIONS.find(([, files]) => files.test(text))?.[0]
  return { name, breaks: said('breaks'), standsFor: said('stands for'), simulation, path }
}
