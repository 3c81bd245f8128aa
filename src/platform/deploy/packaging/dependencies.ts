/** Finds the dependencies of a project that its app may load without importing them (decision 0085). */
import { existsSync, readFileSync } from 'node:fs'
import { extname, join } from 'node:path'
import { decodeText } from '../../../common/process/user-text.js'
import { IGNORE_FILE } from './exclusions.js'
import { FileCache } from './file-cache.js'
import { findPackage, isOptionalPeer, packageNameOf, readPackageJson, runtimeDependencies } from './packages.js'

const SPECIFIER = /\b(?:(?:require|import|require\.resolve)\s*\(|from|import)\s*['"`]([\w@.#][\w@./-]*)['"`]/g
/** Examples in comments often import frameworks. */
const COMMENT_LINE = /^[ \t]*(?:\/\/|\* ).*/gm
const PACKAGE_RULE = /^(!?)\/?node_modules\/((?:@[\w.-]+\/)?[\w.-]+)\/?\s*$/gm
const SETTINGS_FILE = /(?<!\/package|[-.]lock)\.(json[c5]?|ya?ml|toml)$/

const FRAMEWORKS = new Set(['next', 'nuxt', '@sveltejs/kit', 'astro', 'gatsby', 'expo', 'react-native', 'electron'])

const scans = new FileCache<string[]>()

/** A frontend framework is a program of its own, and nobody's plugin. It is also too large to deploy on a guess. */
export function isFramework(name: string): boolean {
  return FRAMEWORKS.has(name)
}

/** Whether a dependency of a project is a framework's add-on, as `next-auth` is. */
export function needsFramework(name: string, project: string): boolean {
  const found = findPackage(name, project)
  const json = found === null ? {} : readPackageJson(found.real)
  return runtimeDependencies(json).some((each) => isFramework(each) && !isOptionalPeer(json, each))
}

/** Lists what a JavaScript file seems to import. Parsing whole packages and browser bundles would take too long. */
export async function scanSpecifiers(file: string): Promise<string[]> {
  if (!/\.[cm]?js$/.test(file)) return []
  return scans.get(file, () => {
    const code = readFileSync(file, 'latin1').replace(COMMENT_LINE, '')
    // A substring would keep the whole text in memory, so the cache gets copies.
    return structuredClone([...new Set(Array.from(code.matchAll(SPECIFIER), (match) => match[1]!))])
  })
}

/** Lists the words of a settings file, any of which may be the name of a plugin. */
export function namesInSettings(file: string): string[] {
  if (!SETTINGS_FILE.test(file)) return []
  return [...new Set(readFileSync(file, 'latin1').match(/[a-z@][\w@./-]*/g))].map(packageNameOf)
}

/** Express loads the template engine that is named like the extension of a view. */
export function engineOf(file: string): string {
  return extname(file).slice(1)
}

/** Reads the lines `node_modules/NAME` and `!node_modules/NAME` of a project's ignore file. True means to deploy. */
export function readPackageRules(project: string): Map<string, boolean> {
  const file = join(project, IGNORE_FILE)
  const text = existsSync(file) ? decodeText(readFileSync(file), file) : ''
  return new Map(Array.from(text.matchAll(PACKAGE_RULE), ([, negation, name]) => [name!, negation === '!']))
}
