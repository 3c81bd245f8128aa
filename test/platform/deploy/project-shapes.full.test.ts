// A release must print what its project prints when `tsc` compiles it and `node` runs it.
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { dirname, join } from 'node:path'
import { promisify } from 'node:util'
import ts from 'typescript'
import { afterAll, describe, expect, it, onTestFinished } from 'vitest'
import { realClock } from '../../../src/client/real-ports.js'
import { BundleCache } from '../../../src/platform/runner/node/bundle-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { releaseSourceOf } from '../../support/release-source.js'

interface Shape {
  /** The files of `src`. The first is the entry. */
  readonly files: Record<string, string>
  readonly type?: 'commonjs'
  readonly options?: object
}

const WORKER = "import { Worker } from 'node:worker_threads'\n"
const PRINT = "import { word } from './word.js'\nconsole.log(word as string)"
const WORD = "export const word: string = 'hello'"
const DECORATED = `const twice = (method: any, { name }: any) => () => [name, method(), method()]
  const plusOne = () => ({ init: (n: number) => n + 1 })
  export class A { @twice hi() { return 1 }\n @plusOne accessor n = 1 }
  console.log(new A().hi(), new A().n, A.name)
  const trace = (_: any, { kind, name, addInitializer }: any) => {
    console.log('decorate', kind, name)
    addInitializer(() => console.log('initialize', name))
  }
  const doubled = () => (n: number) => 2 * n
  @trace class B extends A {
    @doubled static count = 2
    @trace @doubled size = 3
    @trace static make() { return new B() }
    @trace get #secret() { return this.size }
    reveal() { return this.#secret }
  }
  console.log(B.make().reveal(), B.count, B.name)`

const JOBS = { 'jobs/a.ts': WORD, 'jobs/b.ts': "export { word } from './a.js'" }
const AUTOLOAD = `module.exports = (pattern) => {
  const [folder] = pattern.split('/*')
  for (const name of require('fs').readdirSync(folder))
    if (/\\.m?js$/.test(name)) console.log(name, require(folder + '/' + name).word)
}`
const loadFiles = (home: string) => `import { readdirSync } from 'node:fs'
  async function load(folder: string) {
    for (const entry of readdirSync(folder, { withFileTypes: true }))
      if (entry.isFile()) console.log(entry.name, (await import(folder + entry.name)).word)
  }
  load(${home} + '/jobs/')`

const SHAPES: Record<string, Shape> = {
  'a worker in TypeScript': {
    files: {
      'app.ts': `${WORKER}new Worker(new URL('./worker.js', import.meta.url))`,
      'worker.ts': PRINT,
      'word.ts': WORD,
    },
  },
  'a worker in a CommonJS project': {
    type: 'commonjs',
    files: { 'app.ts': `${WORKER}new Worker(__dirname + '/worker.js')`, 'worker.ts': PRINT, 'word.ts': WORD },
  },
  'a forked process that starts a worker': {
    files: {
      'app.ts': "import { fork } from 'node:child_process'\nfork(import.meta.dirname + '/child.mjs')",
      'child.mts': `${WORKER}new Worker(new URL('./worker.cjs', import.meta.url))`,
      'worker.cts': "import path = require('node:path')\nconsole.log(path.sep)",
    },
  },
  'a computed import that shares a module with the app': {
    files: {
      'app.ts':
        "import { all } from './all.js'\nfor (const n of 'a') await import('./plugins/' + n + '.js')\nconsole.log(all)",
      'all.ts': 'export const all: string[] = []',
      'plugins/a.ts': "import { all } from '../all.js'\nall.push('a')",
    },
  },
  'a folder of modules that it lists': {
    files: {
      'app.ts': `import { readdirSync } from 'node:fs'
        const folder = new URL('./jobs/', import.meta.url)
        for (const name of readdirSync(folder)) if (name.endsWith('.js')) console.log((await import(folder + name)).word)`,
      'jobs/a.ts': WORD,
    },
  },
  'a folder whose regular files it loads': { files: { 'app.ts': loadFiles('import.meta.dirname'), ...JOBS } },
  'such a folder in a CommonJS project': { type: 'commonjs', files: { 'app.ts': loadFiles('__dirname'), ...JOBS } },
  'a module that loads its siblings': {
    type: 'commonjs',
    files: {
      'app.ts': "import './jobs/index'",
      'jobs/index.ts': `import { readdirSync } from 'node:fs'
        import { basename, join } from 'node:path'
        for (const name of readdirSync(__dirname))
          if (name !== basename(__filename) && name.endsWith('.js')) console.log(require(join(__dirname, name)).word)`,
      ...JOBS,
    },
  },
  'a folder that a library loads': {
    files: { 'app.ts': "import load from 'autoload'\nload(import.meta.dirname + '/jobs')", ...JOBS },
  },
  'a pattern that a library loads': {
    type: 'commonjs',
    files: { 'app.ts': "import load from 'autoload'\nload(__dirname + '/jobs/*{.ts,.js}')", ...JOBS },
  },
  'a computed import of a .cts file': {
    files: {
      'app.ts': "for (const n of 'a') console.log((await import('./jobs/' + n + '.cjs')).word)",
      'jobs/a.cts': WORD,
    },
  },
  'a script that asks whether it is the program': {
    type: 'commonjs',
    files: {
      'app.ts': "import './seed'\nimport { fork } from 'node:child_process'\nfork(__dirname + '/seed.js')",
      'seed.ts': `${WORD}\nconsole.log('é require.main === module', require.main === module)`,
    },
  },
  'an ES module that asks whether it is the program': {
    files: {
      'app.ts': "import { fork } from 'node:child_process'\nfork(import.meta.dirname + '/seed.js')",
      'seed.ts': 'console.log(process.argv[1] === import.meta.filename)',
    },
  },
  'a computed require': {
    type: 'commonjs',
    files: { 'app.ts': "for (const n of 'a') console.log(require('./jobs/' + n).word)", 'jobs/a.ts': WORD },
  },
  'JavaScript that requires TypeScript': {
    type: 'commonjs',
    files: { 'app.ts': "import './old'", 'old.js': "console.log(require('./word').word)", 'word.ts': WORD },
  },
  'a CommonJS entry in a cycle': {
    type: 'commonjs',
    files: { 'app.js': "exports.a = 1\nconsole.log(require('./b').b)", 'b.js': "exports.b = require('./app').a" },
  },
  'export = and import = require': {
    type: 'commonjs',
    files: { 'app.ts': "import f = require('./f')\nconsole.log(f())", 'f.ts': 'export = () => 1' },
  },
  'standard decorators': { files: { 'app.ts': DECORATED } },
  'standard decorators in a CommonJS project': { type: 'commonjs', files: { 'app.ts': DECORATED } },
  'an accessor field': { files: { 'app.ts': 'class A { accessor n = 1 }\nconsole.log(new A().n)' } },
  'legacy decorators with metadata': {
    options: { experimentalDecorators: true, emitDecoratorMetadata: true },
    files: {
      'app.ts': `import { Db, Options } from './db.js'
        Object.assign(Reflect, { metadata: (key: string, types: any[]) => () => console.log(key, types.map((t) => t.name)) })
        const service = (_: unknown) => {}
        @service class A { constructor(readonly db: Db, options: Options) {} }`,
      'db.ts': 'export class Db {}\nexport interface Options { a: 1 }',
    },
  },
  'types that are re-exported like values': {
    files: {
      'app.ts': "import { word } from './index.js'\nconsole.log(word)",
      'index.ts': "export { word, Word } from './all.js'\nexport { Id } from './id.js'",
      'all.ts': "export * from './word.js'",
      'word.ts': `${WORD}\nexport interface Word {}`,
      'id.ts': 'export type Id = string',
    },
  },
  'enums and namespaces': {
    files: {
      'app.ts': "import { A, B, C } from './kinds.js'\nconsole.log(A, B.Y, C.z)",
      'kinds.ts': 'export enum A { X }\nexport const enum B { Y = 2 }\nexport namespace C { export const z = 3 }',
    },
  },
  'class fields under an older target': {
    options: { target: 'es2020' },
    files: {
      'app.ts': 'class A { a?: number; b = this.c; constructor(readonly c: number) {} }\nconsole.log(new A(1))',
    },
  },
  'using declarations': {
    files: { 'app.ts': "{ using a = { [Symbol.dispose]: () => console.log('closed') }\nconsole.log('open') }" },
  },
  'JSON with an import attribute': {
    files: { 'app.ts': "import a from './a.json' with { type: 'json' }\nconsole.log(a)", 'a.json': '{"a":1}' },
  },
}

/** No analysis can tell that these load their folder `jobs`. */
const HIDDEN_FOLDERS: Record<string, Shape> = {
  'the environment names': {
    files: { 'app.ts': "import load from 'autoload'\nload(import.meta.dirname + process.env.FOLDER)", ...JOBS },
  },
  'the settings of a CommonJS project name': {
    type: 'commonjs',
    files: {
      'app.ts': "import load from 'autoload'\nimport { folder } from './settings'\nload(__dirname + folder)",
      'settings.ts': "export const folder = '/jobs'",
      ...JOBS,
    },
  },
  'also has pages': {
    files: { 'app.ts': "import load from 'autoload'\nload(import.meta.dirname + '/jobs')", 'jobs/a.html': '', ...JOBS },
  },
  'the app also imports from': {
    files: {
      'app.ts': "import './jobs/b.js'\nimport load from 'autoload'\nload(import.meta.dirname + process.env.FOLDER)",
      ...JOBS,
    },
  },
}

const OPTIONS = { module: 'nodenext', target: 'es2022', lib: ['es5'], types: [], allowJs: true, rootDir: 'src' }
const cache = new BundleCache({ clock: realClock })
afterAll(() => cache.close())

async function outputOf(file: string, cwd: string): Promise<string> {
  return (await promisify(execFile)(process.execPath, [file], { cwd, env: { FOLDER: '/jobs' } })).stdout
}

function createProject(shape: Shape) {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  const config = { compilerOptions: { ...OPTIONS, ...shape.options, outDir: 'dist' }, include: ['src'] }
  project.write('package.json', JSON.stringify({ name: 'shop', type: shape.type ?? 'module' }))
  project.write('tsconfig.json', JSON.stringify(config))
  project.write('node_modules/autoload/index.js', AUTOLOAD)
  project.link('node_modules/typescript', dirname(createRequire(import.meta.url).resolve('typescript/package.json')))
  const [entry] = Object.entries(shape.files).map(([name, content]) => project.write(`src/${name}`, content))
  return {
    project,
    async runRelease(): Promise<string> {
      const release = await cache.fetch(await releaseSourceOf(entry!, { cwd: project.path }), Promise.resolve())
      return outputOf(release.file, release.cwd)
    },
    async runWithTsc(): Promise<string> {
      const { fileNames, options } = ts.parseJsonConfigFileContent(config, ts.sys, project.path)
      ts.createProgram(fileNames, options).emit()
      const output = await outputOf(join(project.path, 'dist/app.js'), project.path)
      expect(output).not.toBe('')
      return output
    },
  }
}

it.each(Object.entries(SHAPES))('a release behaves like tsc and node with %s', async (_, shape) => {
  const { runRelease, runWithTsc } = createProject(shape)
  expect(await runRelease()).toBe(await runWithTsc())
})

describe.each(Object.entries(HIDDEN_FOLDERS))('a folder of modules that %s', (_, shape) => {
  const rule = '!/src/jobs/*.ts'

  it('fails to load, with the rule that would compile it', async () => {
    await expect(createProject(shape).runRelease()).rejects.toThrow(`write ${rule} in the .holdfastignore`)
  })

  it('behaves like tsc and node with that rule', async () => {
    const { project, runRelease, runWithTsc } = createProject(shape)
    project.write('.holdfastignore', rule)
    expect(await runRelease()).toBe(await runWithTsc())
  })
})
