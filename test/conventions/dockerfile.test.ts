// Finds the files that `npm run package` would miss in the image. The lifecycle test really builds it.
import { existsSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it } from 'vitest'
import { TEMPLATES } from '../../cli/new/templates.js'
import { readSources, resolveImport, root } from './project.js'

const BUILD_SCRIPTS = [
  'rolldown.config.js',
  ...['build', 'bundle-client', 'generate', 'install', 'pack', 'packages'].map((name) => `tools/lib/${name}.mjs`),
]
/** The build creates these. The README is that of a package. */
const OUTPUTS = ['dist', 'node_modules', 'README.md']

const read = (path: string) => readFileSync(join(root, path), 'utf8')
const isWithin = (path: string, folders: readonly string[]) =>
  folders.some((folder) => `${path}/`.startsWith(`${folder}/`))

const copied = [...read('deploy/Dockerfile').matchAll(/^COPY (?!--from)(.+) \S+$/gm)].flatMap(([, sources]) =>
  sources!.split(' '),
)

function pathsInBuildScripts(): string[] {
  const strings = BUILD_SCRIPTS.flatMap((script) => read(script).match(/(?<=')\w[\w./-]*(?=')/g) ?? [])
  return strings.filter((path) => existsSync(join(root, path)) && !isWithin(path, OUTPUTS))
}

/** modules.test.ts already restricts the imports of src and cli. */
function importedFiles(): string[] {
  const sources = [...readSources('examples'), ...readSources('docs/snippets')]
  return sources.flatMap(({ path, imports }) =>
    imports.flatMap(({ specifier }) => resolveImport(path, specifier) ?? []),
  )
}

describe('the Dockerfile', () => {
  it('copies only paths that exist', () => {
    expect(copied.filter((path) => !existsSync(join(root, path)))).toEqual([])
  })

  it.each([
    ['the paths that the build scripts name', pathsInBuildScripts],
    ['the templates of `holdfast new`', () => Object.values(TEMPLATES).map(({ folder }) => folder)],
    ['the files that the examples and snippets import', importedFiles],
  ])('copies %s', (_, findPaths) => {
    const needed = findPaths()
    expect(needed).not.toEqual([])
    expect(needed.filter((path) => !isWithin(path, copied))).toEqual([])
  })
})
