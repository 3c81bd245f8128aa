import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import ts from 'typescript'
import { describe, expect, it, onTestFinished } from 'vitest'
import { root } from '../conventions/project.js'
import { filesLoadedBy } from '../support/loaded-files.js'
import { deadLinksOf, linksOf, pagesIn } from './links.js'
import { Project, projects, readPage } from './projects.js'

const { sdkOnly, npm } = projects
const folderOf = (name: string) => join(npm.path, 'node_modules', name)
const readJson = (path: string) => JSON.parse(readFileSync(path, 'utf8'))

function filesIn(folder: string): string[] {
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  return entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
}

function installedWithSdk(): [path: string, { optional?: boolean }][] {
  const { packages } = readJson(join(sdkOnly.path, 'package-lock.json'))
  const locked = Object.entries<{ optional?: boolean }>(packages)
  return locked.filter(([path]) => path !== '' && existsSync(join(sdkOnly.path, path)))
}

/** The packages' modules of which there is a copy in this package, by their path without an extension. */
function modulesIn(name: string): string[] {
  const files = filesIn(join(folderOf(name), 'dist')).filter((file) => file.endsWith('.js'))
  // The bundler starts the code of each module with a comment that names it.
  const comments = files.flatMap((file) => [...readFileSync(file, 'utf8').matchAll(/^\/\/ ((?:src|cli)\/\S+)\.ts$/gm)])
  return comments.map(([, module]) => module!)
}

const SOURCE_OF_FRAME = 'src/app/model/entity/definition.ts'

/** Makes the SDK throw, and returns where the stack trace places the function `expectName`. */
async function frameOfInvalidName(node: string): Promise<{ file: string; line: number }> {
  const code = "import('holdfast/app').then(({ task }) => task('no name', () => {})).catch((e) => console.log(e.stack))"
  const stack = await sdkOnly.run(`${node} --eval "${code}"`)
  const [, file, line] = /at expectName \((?:file:\/\/)?(.*):(\d+):\d+\)/.exec(stack)!
  return { file: file!, line: Number(line) }
}

function typeErrors(module: ts.ModuleKind, moduleResolution: ts.ModuleResolutionKind): readonly number[] {
  const program = npm.write(
    'commonjs/program.ts',
    `import { connect, type Holdfast } from 'holdfast'
import { startNode } from 'holdfast-server'
import { simulate } from 'holdfast-server/testing'
export const all = [connect, startNode, (): Holdfast => simulate({ seed: 1 }).db]
// @ts-expect-error The client has a type, which the server's declarations take from the SDK.
export const wrong = (): string => simulate({ seed: 1 }).db
`,
  )
  npm.write('commonjs/package.json', '{}')
  const options: ts.CompilerOptions = {
    module,
    moduleResolution,
    target: ts.ScriptTarget.ES2023,
    ignoreDeprecations: '6.0',
    strict: true,
    skipLibCheck: true,
    noEmit: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules', '@types')],
  }
  return ts.getPreEmitDiagnostics(ts.createProgram([program], options)).map(({ code }) => code)
}

export function contentsSuite(): void {
  describe('the SDK', () => {
    it('installs at most 50 packages', () => {
      expect(installedWithSdk().map(([path]) => path)).toContain('node_modules/holdfast')
      expect(installedWithSdk().length).toBeLessThanOrEqual(50)
    })

    it('is not restricted to the operating systems that nodes need', () => {
      expect(readJson(join(folderOf('holdfast'), 'package.json')).os).toBeUndefined()
    })

    it.each([
      ['@experimental', 'types.d.ts'],
      ['@diagnostic', 'status.d.ts'],
    ])('keeps the mark %s in its declarations', (mark, file) => {
      expect(readFileSync(join(folderOf('holdfast'), 'dist/src/client', file), 'utf8')).toContain(mark)
    })

    it('installs at most 20 MB', () => {
      const sizes = filesIn(join(sdkOnly.path, 'node_modules')).map((file) => statSync(file).size)
      expect(sizes.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(20_000_000)
    })

    it('requires no native addon', () => {
      const required = installedWithSdk().filter(([, { optional }]) => optional !== true)
      const files = required.flatMap(([path]) => filesIn(join(sdkOnly.path, path)))
      expect(files.filter((file) => /(\.node|binding\.gyp)$/.test(file))).toEqual([])
    })

    it('contains no code of the server', () => {
      const isServer = (module: string) => /^(cli|src\/(store|server|testing|app\/console\/pages))\//.test(module)
      expect(modulesIn('holdfast')).toContain('src/client/holdfast')
      expect(modulesIn('holdfast').filter(isServer)).toEqual([])
    })

    it('loads at most 60 of its files for holdfast/app', async () => {
      const files = await filesLoadedBy(['--eval', "import('holdfast/app')"], sdkOnly.path)
      const own = files.filter((file) => file.includes('/node_modules/holdfast/'))
      expect(own).toContainEqual(expect.stringMatching(/app\/index\.js$/))
      expect(own.length).toBeLessThanOrEqual(60)
    })

    it('has stack traces that name its functions, below a comment with their source file', async () => {
      const { file, line } = await frameOfInvalidName('node')
      const above = readFileSync(file, 'utf8').split('\n').slice(0, line)
      expect(above.findLast((text) => text.startsWith('// src/'))).toBe(`// ${SOURCE_OF_FRAME}`)
    })

    it('has stack traces that name the line in the source file, with --enable-source-maps', async () => {
      const { file, line } = await frameOfInvalidName('node --enable-source-maps')
      expect(file.split('/node_modules/holdfast/')[1]).toBe(SOURCE_OF_FRAME)
      const source = readFileSync(join(root, SOURCE_OF_FRAME), 'utf8').split('\n')
      expect(source[line - 1]).toContain('throw invalidArgument(what, name')
    })

    it.each([
      ['langgraph', '@langchain/langgraph-checkpoint', 'HoldfastSaver'],
      ['express-session', 'express-session', 'HoldfastStore'],
      ['fastify-session', '@fastify/session', 'HoldfastStore'],
      ['rate-limiter-flexible', 'rate-limiter-flexible', 'RateLimiterHoldfast'],
    ])('has holdfast/%s, which needs only the optional peer %s', async (adapter, peer, exported) => {
      const modules = join(sdkOnly.path, adapter, 'node_modules')
      cpSync(join(sdkOnly.path, 'node_modules/holdfast'), join(modules, 'holdfast'), { recursive: true })
      mkdirSync(dirname(join(modules, peer)), { recursive: true })
      symlinkSync(join(root, 'node_modules', peer), join(modules, peer))
      const code = `console.log(...Object.keys(require('holdfast/${adapter}')))`
      expect(await sdkOnly.run(`cd ${adapter}; node --input-type=commonjs -e "${code}"`)).toBe(`${exported}\n`)
      expect(readJson(join(modules, 'holdfast/package.json')).peerDependenciesMeta[peer]).toEqual({ optional: true })
    })

    it('has holdfast/keyv, which needs no other package', async () => {
      const code = "console.log(...Object.keys(require('holdfast/keyv')))"
      expect(await sdkOnly.run(`node --input-type=commonjs -e "${code}"`)).toBe('KeyvHoldfast\n')
    })
  })

  describe('the server', () => {
    it('loads at most 200 kB of both packages for holdfast --help', async () => {
      const files = await filesLoadedBy(['node_modules/holdfast-server/cli/holdfast.mjs', '--help'], npm.path)
      const sizes = files.filter((file) => file.includes('/node_modules/holdfast')).map((file) => statSync(file).size)
      expect(sizes.reduce((sum, size) => sum + size)).toBeLessThanOrEqual(200_000)
    })

    it("has the API reports, and keeps the index's links to whatever users need", () => {
      const docs = join(folderOf('holdfast-server'), 'docs')
      const reports = 'reference/api-reports'
      expect(readdirSync(join(docs, reports))).toEqual(readdirSync(join(root, 'docs', reports)))
      const kept = linksOf(join(docs, 'README.md'))
      const dropped = linksOf(join(root, 'docs/README.md')).filter((link) => !kept.includes(link))
      expect(kept).toContain('../OVERVIEW.md')
      expect(dropped).toEqual([
        '../README.md',
        '../examples/cards/README.md',
        '../CONTRIBUTING.md',
        '../bench/README.md',
        '../RELEASING.md',
      ])
    })

    it('has the Helm chart, with a copy of the alerts to which the checkout links', () => {
      const read = (path: string) => readFileSync(join(npm.path, 'node_modules/holdfast-server/deploy', path), 'utf8')
      expect(read('helm/holdfast/alerts.yaml')).toBe(read('monitoring/alerts.yaml'))
    })

    it("repeats only those modules of the SDK that need the SDK's optional peers", () => {
      expect(modulesIn('holdfast-server')).toContain('src/store/raft/core')
      const inSdk = new Set(modulesIn('holdfast'))
      const repeated = modulesIn('holdfast-server').filter((module) => inSdk.has(module))
      expect(repeated.sort()).toEqual([
        'src/app/process/monitoring/prometheus',
        'src/app/process/monitoring/server',
        'src/common/process/process-metrics',
      ])
    })

    it("creates certificates after the production guide's global installation", async () => {
      const [install] = /^npm install --global .*$/m.exec(readPage('guides/production.md'))!
      // The prefix is in a project of its own, so that Node finds no package of another installation above it.
      const machine = new Project()
      onTestFinished(() => machine.remove())
      await machine.run(`cp ${npm.path}/holdfast-*.tgz .; ${install}`, { npm_config_prefix: machine.path })
      await machine.run('bin/holdfast cert create certs --node db-0=db-0.example.org')
      expect(readdirSync(join(machine.path, 'certs'))).toContain('node-db-0')
    })

    it('has stack traces that name its functions', async () => {
      const code = "import { simulate } from 'holdfast-server/testing'; simulate({ nodes: 'many' })"
      const stderr = expect.stringMatching(/at simulate .*holdfast-server\/dist\/\S+\.js:\d+/)
      await expect(npm.run(`node --input-type=module -e "${code}"`)).rejects.toMatchObject({ stderr })
    })

    it.each([
      'node node_modules/holdfast-server/cli/holdfast.mjs --help',
      `node -e "import('holdfast-server/testing')"`,
    ])('refuses an SDK of another version: %s', async (command) => {
      const copy = join(npm.path, 'mismatched/node_modules/holdfast-server')
      cpSync(folderOf('holdfast-server'), copy, { recursive: true })
      const manifest = join(copy, 'package.json')
      writeFileSync(manifest, JSON.stringify({ ...readJson(manifest), version: '0.0.1' }))
      const stderr = expect.stringContaining('holdfast-server 0.0.1 cannot run with holdfast')
      await expect(npm.run(`cd mismatched; ${command}`)).rejects.toMatchObject({ stderr })
    })
  })

  describe.each(['holdfast', 'holdfast-server'])('%s', (name) => {
    it('accepts any version of its optional peers, so that npm installs it beside old ones', () => {
      const { peerDependencies, peerDependenciesMeta } = readJson(join(folderOf(name), 'package.json'))
      const ranges = Object.keys(peerDependenciesMeta).map((peer) => peerDependencies[peer])
      expect(new Set(ranges)).toEqual(new Set(['*']))
    })

    it('contains each module once, whichever entry points share it', () => {
      const modules = modulesIn(name)
      expect(modules.length).toBeGreaterThan(100)
      expect(modules.filter((module, at) => modules.indexOf(module) !== at)).toEqual([])
    })

    it('has exactly the source maps that its files refer to', () => {
      const files = filesIn(join(folderOf(name), 'dist'))
      const isMapped = (file: string) => /^\/\/# sourceMappingURL/m.test(readFileSync(file, 'utf8'))
      const referred = files.filter(isMapped).map((file) => `${file}.map`)
      expect(files.filter((file) => file.endsWith('.map')).sort()).toEqual(referred.sort())
    })

    it('has only declarations that its entry points reach', () => {
      const { exports } = readJson(join(folderOf(name), 'package.json'))
      const entries = Object.values<{ types?: string }>(exports).flatMap(({ types }) => types ?? [])
      const program = ts.createProgram(
        entries.map((entry) => join(folderOf(name), entry)),
        { module: ts.ModuleKind.NodeNext, noLib: true, types: [] },
      )
      const declarations = filesIn(join(folderOf(name), 'dist')).filter((file) => file.endsWith('.d.ts'))
      expect(declarations.length).toBeGreaterThan(entries.length)
      expect(declarations.filter((file) => program.getSourceFile(file) === undefined)).toEqual([])
    })

    it('has no link to a missing file or section, in any of its pages', () => {
      const pages = pagesIn(folderOf(name))
      expect(pages.flatMap(linksOf)).toContain('LICENSE')
      expect(pages.flatMap((page) => deadLinksOf(page, folderOf(name)))).toEqual([])
    })

    it('has a README that points to the documentation before anything else', () => {
      const [, , secondParagraph] = readFileSync(join(folderOf(name), 'README.md'), 'utf8').split('\n\n')
      expect(secondParagraph).toContain('docs/README.md')
    })
  })

  it("the two packages together declare each of the checkout's dependencies", () => {
    const declared = (folder: string) => {
      const { dependencies, optionalDependencies, peerDependencies } = readJson(join(folder, 'package.json'))
      return Object.keys({ ...dependencies, ...optionalDependencies, ...peerDependencies })
    }
    const together = new Set([...declared(folderOf('holdfast')), ...declared(folderOf('holdfast-server'))])
    // The first has only types, which no public declaration mentions. The second is the checkout's link to itself.
    const needed = declared(root).filter((name) => !['@standard-schema/spec', 'holdfast-server'].includes(name))
    expect([...together].sort()).toEqual(['holdfast', ...needed].sort())
  })

  describe('in CommonJS programs, as docs/reference/store.md says, they work', () => {
    it('with require()', async () => {
      const code =
        "console.log(['', '-server', '-server/testing'].map((name) => typeof require('holdfast' + name)).join())"
      expect(await npm.run(`node --input-type=commonjs -e "${code}"`)).toBe('object,object,object\n')
    })

    it.each([
      ['commonjs', 'node10', ts.ModuleKind.CommonJS, ts.ModuleResolutionKind.Node10],
      ['nodenext', 'nodenext', ts.ModuleKind.NodeNext, ts.ModuleResolutionKind.NodeNext],
    ])('in TypeScript with module %s and resolution %s', (_, __, module, resolution) => {
      expect(typeErrors(module, resolution)).toEqual([])
    })

    it('except with module node16, where TypeScript reports TS1479', () => {
      expect(new Set(typeErrors(ts.ModuleKind.Node16, ts.ModuleResolutionKind.Node16))).toEqual(new Set([1479]))
    })
  })
}
