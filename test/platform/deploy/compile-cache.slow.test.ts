// The oracle is a build without a cache.
import { renameSync, rmSync, utimesSync } from 'node:fs'
import { join, relative } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { CompileCache } from '../../../src/platform/deploy/packaging/compile-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'

/** Null deletes a file. */
type Files = Record<string, string | null>

const tsconfig = (compilerOptions: object, others = {}) => JSON.stringify({ compilerOptions, ...others })
const PATHS = { '@alias': ['./one.ts'] }
const LEGACY_DECORATORS = { experimentalDecorators: true, emitDecoratorMetadata: true }
const PROJECT: Files = {
  'package.json': '{"name":"shop","imports":{"#own":"./one.ts"}}',
  'tsconfig.json': tsconfig({ paths: PATHS }, { extends: 'settings/tsconfig.json' }),
  'node_modules/settings/tsconfig.json': tsconfig({}),
  'node_modules/pkg/package.json': '{"name":"pkg","main":"a.js"}',
  'node_modules/pkg/a.js': 'export const value = 1',
  'node_modules/pkg/b.js': 'export const value = 2',
  'app.ts': "export * from './src/main.js'",
  'src/main.ts': `
    export { value as alias } from '@alias'
    export { value as own } from '#own'
    export { value as installed } from 'pkg'
    export { value as found } from './found'
    export { value as script } from './script.js'
    export { default as commonJs } from './common.cjs'
    export { default as data } from './data.json'
    export { default as page } from './page.html?raw'
    export { Shape } from './shape.js'
    export * from './decorated.js'`,
  'src/found/index.ts': 'export const value = 1',
  'src/script.js': 'export const value = 1',
  'src/common.cjs': 'exports.default = 1',
  'src/data.json': '{"value":1}',
  'src/page.html': 'one',
  'src/shape.ts': 'export class Shape {}',
  'src/decorated.ts': 'const mark = () => {}\nexport class Marked { @mark field: string | null = null }',
  'one.ts': 'export const value = 1',
  'two.ts': 'export const value = 2',
}

function setUp(overrides: Files = {}) {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  const cache = new CompileCache()
  const fill = vi.spyOn(cache, 'fill')
  const pathOf = (name: string) => join(project.path, name)

  /** Every file gets the same time, as if all edits were made within one millisecond. */
  function write(files: Files): void {
    for (const [name, content] of Object.entries(files)) {
      if (content === null) rmSync(pathOf(name), { recursive: true, force: true })
      else utimesSync(project.write(name, content), 1, 1)
    }
  }

  async function build(options: { cache?: CompileCache; embedsSources?: boolean }) {
    const reported = new Set<string>()
    const onFile = (path: string) => void reported.add(path)
    const outcome = await bundleApp(pathOf('app.ts'), { ...options, cwd: project.path, onFile }).then(
      ({ sha256, warnings }) => ({ sha256, warnings }),
      ({ message }: Error) => ({ error: message }),
    )
    return { ...outcome, reported }
  }

  /** Builds with the cache, and returns the result and the files that were compiled. */
  async function expectAsFresh(embedsSources = false) {
    fill.mockClear()
    const result = await build({ cache, embedsSources })
    expect(result).toEqual(await build({ embedsSources }))
    return { result, compiled: fill.mock.calls.map(([file]) => relative(project.path, file)).sort() }
  }

  write({ ...PROJECT, ...overrides })
  return { project, pathOf, write, expectAsFresh }
}

describe('a build with a cache', () => {
  it.each<[string, Files, Files?]>([
    ['an edit of the same size', { 'one.ts': 'export const value = 3' }],
    ['an edit that causes a warning', { 'one.ts': 'export const value = eval("1")' }],
    ['an edit of inlined JSON', { 'src/data.json': '{"value":2}' }],
    ['an edit of inlined text', { 'src/page.html': 'two' }],
    ['a new file that an import prefers', { 'src/found.ts': 'export const value = 2' }],
    ['a deleted file', { 'src/found/index.ts': null }],
    ['a deleted text', { 'src/page.html': null }],
    ['a new extension', { 'src/found/index.ts': null, 'src/found/index.js': 'export const value = 1' }],
    ['a turn into CommonJS', { 'src/script.js': 'exports.value = 1' }],
    ['a class that becomes a type', { 'src/shape.ts': 'export interface Shape {}' }],
    ['a module that is now loaded by its path', { '.holdfastignore': '!src/found/*.ts' }],
    ['a syntax error', { 'one.ts': 'export const value: = 1' }],
    ['broken JSON', { 'src/data.json': '{' }],
    ['other paths in tsconfig.json', { 'tsconfig.json': tsconfig({ paths: { '@alias': ['./two.ts'] } }) }],
    ['other options in tsconfig.json', { 'tsconfig.json': tsconfig({ paths: PATHS, ...LEGACY_DECORATORS }) }],
    ['a broken tsconfig.json', { 'tsconfig.json': '{"compilerOptions":[' }],
    ['a nearer tsconfig.json', { 'src/tsconfig.json': tsconfig(LEGACY_DECORATORS, { extends: '../tsconfig.json' }) }],
    ['an edit of what tsconfig.json extends', { 'node_modules/settings/tsconfig.json': tsconfig(LEGACY_DECORATORS) }],
    [
      'an edit of what tsconfig.json refers to',
      { 'tsconfig.app.json': tsconfig({ paths: PATHS, ...LEGACY_DECORATORS, strictNullChecks: false }) },
      {
        'tsconfig.json': '{"files":[],"references":[{"path":"./tsconfig.app.json"}]}',
        'tsconfig.app.json': tsconfig({ paths: PATHS, ...LEGACY_DECORATORS, strictNullChecks: true }),
      },
    ],
    [
      'an edit of settings that do not include a file',
      { 'node_modules/settings/tsconfig.json': tsconfig(LEGACY_DECORATORS) },
      { 'tsconfig.json': tsconfig({ paths: PATHS }, { extends: 'settings/tsconfig.json', files: ['src/main.ts'] }) },
    ],
    ['other imports in package.json', { 'package.json': '{"name":"shop","imports":{"#own":"./two.ts"}}' }],
    ['a type in package.json', { 'package.json': '{"name":"shop","type":"module","imports":{"#own":"./one.ts"}}' }],
    ['a nearer package.json', { 'src/found/package.json': '{"type":"commonjs"}' }],
    ['a broken package.json', { 'package.json': '{' }],
    ['another main file of a package', { 'node_modules/pkg/package.json': '{"name":"pkg","main":"b.js"}' }],
    ['a package that turns into CommonJS', { 'node_modules/pkg/a.js': 'exports.value = 1' }],
    ['a nearer package', { 'src/node_modules/pkg/index.js': 'export const value = 3' }],
    ['an uninstalled package', { 'node_modules/pkg/package.json': null }],
  ])('equals a fresh one after %s, and after that is undone', async (_, change, overrides = {}) => {
    const { write, expectAsFresh } = setUp(overrides)
    const original = { ...PROJECT, ...overrides }
    const before = await expectAsFresh()
    expect(before.result).not.toHaveProperty('error')
    write(change)
    await expectAsFresh()
    await expectAsFresh()
    write(Object.fromEntries(Object.keys(change).map((name) => [name, original[name] ?? null])))
    expect((await expectAsFresh()).result).not.toHaveProperty('error')
  })

  it('follows a file that is replaced by a link', async () => {
    const { project, pathOf, expectAsFresh } = setUp()
    await expectAsFresh()
    renameSync(pathOf('one.ts'), pathOf('moved.ts'))
    project.link('one.ts', 'moved.ts')
    expect((await expectAsFresh()).compiled).toEqual(['moved.ts', 'src/main.ts'])
  })

  it('embeds the sources once it is asked to', async () => {
    const { expectAsFresh } = setUp()
    const before = await expectAsFresh()
    expect((await expectAsFresh(true)).result).not.toEqual(before.result)
  })

  it('compiles only the edited file, also after a failed build', async () => {
    const { write, expectAsFresh } = setUp({ 'node_modules/settings/tsconfig.json': tsconfig(LEGACY_DECORATORS) })
    await expectAsFresh()
    expect((await expectAsFresh()).compiled).toEqual([])
    write({ 'app.ts': 'export const: =' })
    await expectAsFresh()
    write({ 'app.ts': `${PROJECT['app.ts']}\nexport const added = 1` })
    expect((await expectAsFresh()).compiled).toEqual(['app.ts'])
  })
})
