/** Finds packages in the way that Node.js does, whichever package manager has installed them. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { HoldfastError } from '../../../common/base/errors.js'
import { ancestorsOf, displayPath, locate } from './paths.js'

type Dependencies = Readonly<Record<string, unknown>>

export interface PackageJson {
  readonly name?: string
  readonly type?: string
  readonly dependencies?: Dependencies
  readonly devDependencies?: Dependencies
  readonly optionalDependencies?: Dependencies
  readonly peerDependencies?: Dependencies
  readonly peerDependenciesMeta?: Readonly<Record<string, { readonly optional?: boolean }>>
  readonly os?: string | readonly string[]
  readonly cpu?: string | readonly string[]
  readonly libc?: string | readonly string[]
}

/** Folders in node_modules that a package generates and loads, but cannot declare. */
const GENERATED_DEPENDENCIES = new Map([['@prisma/client', ['.prisma/client']]])

/** Whether runners have this package themselves. */
export function isProvided(name: string | undefined): boolean {
  return name === 'holdfast' || name === 'holdfast-server'
}

/** Returns the package of a specifier such as `@scope/name/file.js`. */
export function packageNameOf(specifier: string): string {
  return specifier.split('/', specifier.startsWith('@') ? 2 : 1).join('/')
}

/** Returns the folder of the installed package that contains a path, or null for the user's own files. */
export function installedPackageOf(path: string): string | null {
  return /^.*\/node_modules\/(?:@[^/]+\/)?[^/]+/.exec(path)?.[0] ?? null
}

/** Returns an empty object if the folder has no package.json. */
export function readPackageJson(folder: string): PackageJson {
  const file = join(folder, 'package.json')
  if (!existsSync(file)) return {}
  try {
    return { ...JSON.parse(readFileSync(file, 'utf8').trim()) }
  } catch (error) {
    throw new HoldfastError('INVALID_ARGUMENT', `${displayPath(file)} cannot be read: ${(error as Error).message}`)
  }
}

/** Lists the folders at or above `folder` that have a package.json, nearest first. */
export function scopesOf(folder: string): string[] {
  return ancestorsOf(folder).filter((each) => existsSync(join(each, 'package.json')))
}

/** Lists the packages that one may load at run time. That includes optional peers, such as the drivers of knex. */
export function runtimeDependencies(json: PackageJson): string[] {
  const { dependencies, optionalDependencies, peerDependencies, peerDependenciesMeta } = json
  const declared = { ...dependencies, ...optionalDependencies, ...peerDependencies, ...peerDependenciesMeta }
  return [...Object.keys(declared), ...(GENERATED_DEPENDENCIES.get(json.name ?? '') ?? [])]
}

export function isOptionalPeer(json: PackageJson, name: string): boolean {
  return json.peerDependenciesMeta?.[name]?.optional === true
}

/** Lists the node_modules folders in which code in `folder` looks for packages. Not all of them exist. */
export function searchPathsOf(folder: string): string[] {
  return ancestorsOf(folder)
    .filter((each) => basename(each) !== 'node_modules')
    .map((each) => join(each, 'node_modules'))
}

/** Finds a package for code in `folder`: the path under which it is found, and its real folder. */
export function findPackage(name: string, folder: string): { path: string; real: string } | null {
  for (const searchPath of searchPathsOf(folder)) {
    const path = join(searchPath, name)
    const found = locate(path)
    if (found?.stats.isDirectory()) return { path, real: found.path }
  }
  return null
}

/** Lists the packages in a node_modules folder, or in one of its scopes, that are symbolic links. */
export function linkedPackagesIn(folder: string): string[] {
  if (!locate(folder)?.stats.isDirectory()) return []
  return readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const path = join(folder, entry.name)
    if (entry.name.startsWith('@')) return linkedPackagesIn(path)
    return entry.isSymbolicLink() && !isProvided(entry.name) ? [path] : []
  })
}
