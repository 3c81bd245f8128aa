import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { invalidArgument } from '../../src/common/base/arguments.js'
import { HoldfastError } from '../../src/common/base/errors.js'
import { serverRoot } from '../../src/common/process/server-package.js'
import { agentsFile } from './agents.js'
import { type HoldfastPackages, providePackages, VENDOR } from './packages.js'
import { DEV_DEPENDENCIES, GITIGNORE, isTemplateEntry, projectReadme, type Template, TSCONFIG } from './templates.js'

/** The names that both npm and `holdfast deploy` accept. */
const NAME = /^[a-z0-9][a-z0-9._-]{0,63}$/
const RESERVED_NAMES = ['holdfast', 'holdfast-server', 'node_modules']
/** A folder that has only these counts as empty. */
const HARMLESS_ENTRIES = ['.git', '.DS_Store']

/**
 * Writes a project into a new or empty folder. If that fails, it removes what it has written, so it can be repeated.
 *
 * @throws HoldfastError `INVALID_ARGUMENT` for a bad name, or `FAILED_PRECONDITION` if the folder is not empty.
 */
export async function createProject(folder: string, template: Template, provide = providePackages): Promise<void> {
  const path = resolve(folder)
  expectProjectName(basename(path))
  expectEmpty(folder)
  const created = mkdirSync(path, { recursive: true })
  try {
    writeFiles(path, template, await provide(path))
  } catch (error) {
    const written = created === undefined ? entriesOf(path).map((name) => join(path, name)) : [created]
    for (const each of written) rmSync(each, { recursive: true, force: true })
    throw error
  }
}

function expectProjectName(name: string): void {
  const what = 'the name of the project'
  if (!NAME.test(name))
    throw invalidArgument(what, name, 'up to 64 lower-case letters, digits, ".", "_" or "-", such as my-app')
  if (RESERVED_NAMES.includes(name)) throw invalidArgument(what, name, `none of ${RESERVED_NAMES.join(', ')}`)
}

function expectEmpty(folder: string): void {
  if (!existsSync(folder)) return
  const advice = 'choose a new or empty folder'
  if (!statSync(folder).isDirectory()) throw new HoldfastError('FAILED_PRECONDITION', `${folder} is a file; ${advice}`)
  const [first] = entriesOf(folder)
  if (first !== undefined)
    throw new HoldfastError('FAILED_PRECONDITION', `${folder} already contains ${first}; ${advice}`)
}

function entriesOf(folder: string): string[] {
  return readdirSync(folder).filter((name) => !HARMLESS_ENTRIES.includes(name))
}

function writeFiles(path: string, template: Template, packages: HoldfastPackages): void {
  const example = join(serverRoot, template.folder)
  for (const name of readdirSync(example).filter(isTemplateEntry))
    cpSync(join(example, name), join(path, name), { recursive: true })

  const read = (name: string) => readFileSync(join(example, name), 'utf8')
  const { dependencies, devDependencies } = JSON.parse(read('package.json'))
  const manifest = {
    name: basename(path),
    private: true,
    type: 'module',
    engines: { node: '>=26.1' },
    scripts: { ...template.scripts, test: 'vitest run', typecheck: 'tsc' },
    dependencies: { ...dependencies, holdfast: packages.sdk },
    devDependencies: { ...DEV_DEPENDENCIES, ...devDependencies, 'holdfast-server': packages.server },
  }
  writeFileSync(join(path, 'package.json'), formatJson(manifest))
  if (!existsSync(join(path, 'tsconfig.json'))) writeFileSync(join(path, 'tsconfig.json'), formatJson(TSCONFIG))
  writeFileSync(join(path, '.gitignore'), [...GITIGNORE, ...template.generated, ''].join('\n'))
  const deployed = (template.deployed ?? []).map((pattern) => `!${pattern}`)
  writeFileSync(join(path, '.holdfastignore'), [`/${VENDOR}/holdfast-*.tgz`, ...deployed, ''].join('\n'))
  writeFileSync(join(path, 'README.md'), projectReadme(read('README.md')))
  writeFileSync(join(path, 'AGENTS.md'), agentsFile(template))
}

function formatJson(value: unknown): string {
  return `${JSON.stringify(value, null, 2)}\n`
}
