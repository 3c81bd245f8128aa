import { existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, it } from 'vitest'
import { isFromRegistry } from '../../cli/new/packages.js'
import { createProject } from '../../cli/new/project.js'
import { DEV_DEPENDENCIES, TEMPLATES } from '../../cli/new/templates.js'
import { root } from '../conventions/project.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliHarness } from './harness.js'

let parent: ProjectFolder
let folder: string
const published = async () => ({ sdk: '1.2.3', server: '1.2.3' })
const read = (name: string) => readFileSync(join(folder, name), 'utf8')
const files = () => readdirSync(folder, { recursive: true, encoding: 'utf8' })
const runNew = (...args: string[]) => new CliHarness().run(['new', ...args])

beforeEach(() => {
  parent = new ProjectFolder()
  folder = join(parent.path, 'my-app')
})
afterEach(() => parent.remove())

describe.each(Object.entries(TEMPLATES))('a project from the template %s', (name, template) => {
  beforeEach(() => createProject(folder, template, published))

  it('declares exactly the packages that it imports, in the versions of the checkout', () => {
    const sources = files().filter((name) => /\.tsx?$/.test(name))
    const imports = sources.flatMap((name) => [...read(name).matchAll(/ from '(?!\.|node:)((?:@[\w-]+\/)?[\w-]+)/g)])
    const { dependencies, devDependencies } = JSON.parse(read('package.json'))
    const imported = new Set(imports.map(([, name]) => name!).filter((name) => !(name in devDependencies)))
    // The tracing SDK and Next.js need these packages as peers.
    const { '@opentelemetry/api': _api, 'react-dom': _dom, ...used } = dependencies
    expect([...imported].sort()).toEqual(Object.keys(used).sort())

    const { tsx: _tsx, ...tools } = DEV_DEPENDENCIES
    // Next.js and Better Auth are too large for the checkout.
    const { next: _next, 'better-auth': _auth, ...installed } = dependencies
    const checkout = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')).devDependencies
    // The checkout compiles with this TypeScript, and has the earlier one only for its API.
    const typescript = checkout['typescript-native'].replace('npm:typescript@', '')
    expect({ ...checkout, typescript, holdfast: '1.2.3' }).toMatchObject({ ...installed, ...tools })
  })

  it('has a test, and keeps its data out of Git', () => {
    expect(files()).toContainEqual(expect.stringMatching(/\.(test|spec)\.ts$/))
    expect(read('.gitignore')).toContain('.holdfast/')
  })

  it('leaves the tarballs of Holdfast out of its releases', () => {
    expect(read('.holdfastignore')).toContain('/vendor/holdfast-*.tgz')
  })

  it('has the name of its example', () => {
    expect(template.folder).toBe(`examples/${name}`)
  })

  it('has a short AGENTS.md, which names its entry and only files that exist', () => {
    const text = read('AGENTS.md')
    const targets = [...text.matchAll(/\]\(([^)]+)/g)].map(([, target]) => target!)
    expect(targets).toContain(template.entry)
    const paths = targets.map((target) => join(folder, target).replace(/.*node_modules\/holdfast(-server)?/, root))
    expect(paths.filter((path) => !existsSync(path))).toEqual([])
    expect(text.split('\n').length).toBeLessThanOrEqual(36)
  })

  it('has a README that needs nothing from the repository', () => {
    const readme = read('README.md')
    const targets = [...readme.matchAll(/(?:\]\(|src=")([^)"#]+)/g)]
      .map(([, target]) => target!)
      .filter((target) => !target.startsWith('https:'))
    expect(targets).toContain(template.entry)
    expect(targets).toContain('node_modules/holdfast-server/docs/README.md')
    const paths = targets.map((target) => join(folder, target).replace(/.*node_modules\/holdfast-server/, root))
    expect(paths.filter((path) => !existsSync(path))).toEqual([])
    expect(readme).toContain('npm install\nnpm start')
    expect(readme).not.toMatch(/repository|npm run demo/)
  })
})

describe('holdfast new', () => {
  it.each(['My App', 'App', '.hidden', '_app', 'a'.repeat(65), 'holdfast', 'node_modules'])(
    'refuses the name %s',
    async (name) => {
      expect(await runNew(join(parent.path, name))).toMatchObject({
        exit: 2,
        err: expect.stringContaining('the name of the project'),
      })
      expect(readdirSync(parent.path)).toEqual([])
    },
  )

  it('lists the templates if it does not know one', async () => {
    const { exit, err } = await runNew(folder, '--template', 'blog')
    expect([exit, existsSync(folder)]).toEqual([2, false])
    expect(err).toContain('minimal, agent, chat, arena, shop')
  })

  it.each([
    ['my-app/app.ts', 'already contains app.ts'],
    ['my-app', 'is a file'],
  ])('leaves an existing %s alone', async (name, problem) => {
    const file = parent.write(name, 'mine')
    expect((await runNew(folder)).err).toContain(problem)
    expect(readFileSync(file, 'utf8')).toBe('mine')
  })

  it('accepts a new Git repository', async () => {
    parent.write('my-app/.git/HEAD', 'main')
    await createProject(folder, TEMPLATES.minimal, published)
    expect([JSON.parse(read('package.json')).name, read('.git/HEAD')]).toEqual(['my-app', 'main'])
  })

  it.each([
    ['a new folder', [], []],
    ['an existing folder', ['my-app/.git'], ['my-app', 'my-app/.git']],
  ])('removes only its own files from %s if it fails', async (_, existing, left) => {
    for (const name of existing) mkdirSync(join(parent.path, name), { recursive: true })
    const failing = async () => {
      parent.write('my-app/vendor/half.tgz', '')
      throw new Error('disk full')
    }
    await expect(createProject(folder, TEMPLATES.minimal, failing)).rejects.toThrow('disk full')
    expect(readdirSync(parent.path, { recursive: true })).toEqual(left)
  })
})

describe('a server counts as published', () => {
  it.each([
    ['https://registry.npmjs.org/holdfast-server/-/holdfast-server-1.2.3.tgz', true],
    ['https://example.com/releases/holdfast-server-1.2.3.tgz', false],
    ['file:../holdfast-server-1.2.3.tgz', false],
    [undefined, false],
  ])('if npm has installed it from %s: %s', (resolved, expected) => {
    const packages = { 'node_modules/holdfast-server': { resolved } }
    parent.write('node_modules/.package-lock.json', JSON.stringify({ packages }))
    expect(isFromRegistry(join(parent.path, 'node_modules/holdfast-server'), '1.2.3')).toBe(expected)
  })

  it.each([
    ['holdfast-server@1.2.3_holdfast@1.2.3', true],
    ['holdfast-server@file+holdfast-server-1.2.3.tgz_holdfast@file+holdfast-1.2.3.tgz', false],
  ])('if pnpm has installed it in %s: %s', (name, expected) => {
    const installed = join(parent.path, 'node_modules/.pnpm', name, 'node_modules/holdfast-server')
    expect(isFromRegistry(installed, '1.2.3')).toBe(expected)
  })
})
