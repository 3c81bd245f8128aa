import { join } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { decodeIndex } from '../../../src/platform/deploy/file-index.js'
import { FileCache } from '../../../src/platform/deploy/packaging/file-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'

type Files = Record<string, string>

const PROJECT: Files = {
  'package.json': '{"dependencies":{"used":"1","other":"1"}}',
  'app.ts': "import 'used'",
  'node_modules/used/index.js': '',
  'node_modules/other/index.js': '',
}

function projectWith(files: Files): ProjectFolder {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  for (const [name, content] of Object.entries(files)) project.write(name, content)
  return project
}

async function isDeployed(files: Files): Promise<boolean> {
  const { path } = projectWith({ ...PROJECT, ...files })
  const { code } = await bundleApp(join(path, 'app.ts'), { cwd: path })
  return decodeIndex(code).files.some((file) => file.path === 'node_modules/other/index.js')
}

describe('a dependency of the project', () => {
  it.each<[string, Files]>([
    ['nothing uses it', {}],
    ['only the frontend imports it', { 'app/page.tsx': "import 'other'", 'next.config.js': "require('other')" }],
    ["a string happens to name the frontend's folder", { 'app.ts': "f('app')", 'app/route.ts': "import 'other'" }],
    ['the app imports only its types', { 'app.ts': "import type { A } from 'other'" }],
    ['the app reads package.json', { 'app.ts': "export { default } from './package.json'" }],
    ['a computed import stays in a folder', { 'app.ts': "import('./locales/' + name)", 'locales/de.js': '' }],
    ['a comment in a package imports it', { 'node_modules/used/index.js': "/**\n * import a from 'other'\n */" }],
    ['.holdfastignore lists it', { 'app.ts': "f('other')", '.holdfastignore': 'node_modules/other' }],
  ])('is left out if %s', async (_, files) => {
    expect(await isDeployed(files)).toBe(false)
  })

  it.each<[string, Files]>([
    ['a string names it', { 'app.ts': "f({ target: 'other/transport' })" }],
    ['imported settings name it', { 'app.ts': "export { a } from './a.json'", 'a.json': '{"a":"other"}' }],
    ['named settings name it', { 'app.ts': "f('log.yaml')", 'log.yaml': 'target: other' }],
    ['a view has its name as the extension', { 'views/page.other': '' }],
    ['the app imports a computed name', { 'app.ts': 'import(process.env.PLUGIN)' }],
    ['the app requires a computed name', { 'app.ts': 'createRequire(import.meta.url)(name)' }],
    ['a worker imports it', { 'app.ts': "f('./worker.js')", 'worker.ts': "import 'other'" }],
    [
      'a script in a named folder needs it',
      { 'app.ts': "f('migrations')", 'migrations/1.js': "require('../seed')", 'seed.js': "require('other')" },
    ],
    ['it is the peer of a package', { 'node_modules/used/package.json': '{"peerDependencies":{"other":"1"}}' }],
    ['a package requires it undeclared', { 'node_modules/used/index.js': "try { require('other') } catch {}" }],
    ['.holdfastignore asks for it', { '.holdfastignore': '!node_modules/other' }],
    ['.holdfastignore has only general rules', { 'app.ts': "f('other')", '.holdfastignore': 'node_modules\nother' }],
  ])('is deployed if %s', async (_, files) => {
    expect(await isDeployed(files)).toBe(true)
  })
})

it('a file is read again only after it has changed', async () => {
  const project = projectWith({})
  const file = project.write('a', 'old')
  const now = vi.spyOn(Date, 'now').mockReturnValue(Number.MAX_SAFE_INTEGER)
  onTestFinished(() => now.mockRestore())
  const cache = new FileCache<number>()
  const results = [await cache.get(file, () => 1), await cache.get(file, () => 2)]
  project.write('a', 'newer')
  expect([...results, await cache.get(file, () => 3)]).toEqual([1, 1, 3])
})
