// Runs small projects from a runner's copy of their release, after the project itself has been deleted.
import { execFile } from 'node:child_process'
import { chmodSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, expect, it } from 'vitest'
import { realClock } from '../../../src/client/real-ports.js'
import { BundleCache } from '../../../src/platform/runner/node/bundle-cache.js'
import { ProjectFolder } from '../../support/project-folder.js'
import { releaseSourceOf } from '../../support/release-source.js'

interface Case {
  /** `app.ts`, or `entry`, prints "ok". */
  readonly files: Record<string, string | Uint8Array>
  readonly links?: Record<string, string>
  readonly entry?: string
  readonly cwd?: string
}

const cache = new BundleCache({ clock: realClock })
afterAll(() => cache.close())

const FS = "import { readFileSync } from 'node:fs'\nimport { join } from 'node:path'\n"
const print = (path: string) => `${FS}console.log(readFileSync(${path}, 'utf8'))`
const PRINT_A = "import a from 'a'\nconsole.log(a)"
const OK = "module.exports = 'ok'"
/** A module that exports a function `ok`, which returns the code of `o`. */
const WASM = Buffer.from('0061736d010000000105016000017f03020100070601026f6b00000a0701050041ef000b', 'hex')

/** Borrows a real addon for this platform. */
function readLevelAddon(): Uint8Array {
  const require = createRequire(import.meta.url)
  require('classic-level')
  return readFileSync(Object.keys(require.cache).find((path) => /classic-level\/.*\.node$/.test(path))!)
}

const CASES: Record<string, Case> = {
  'a binary file beside the module': {
    files: {
      'app.ts': `${FS}console.log(readFileSync(__dirname + '/logo.png', 'hex') === '89ff00' && 'ok')`,
      'logo.png': Buffer.of(0x89, 0xff, 0),
    },
  },
  'a URL relative to a module in a subfolder': {
    files: { 'app.ts': "import './a #1/b.js'", 'a #1/b.ts': print("new URL('./c', import.meta.url)"), 'a #1/c': 'ok' },
  },
  'a computed path relative to the working directory': {
    files: { 'src/app.ts': print("'DATA/A'.toLowerCase()"), 'data/a': 'ok' },
    entry: 'src/app.ts',
  },
  'a working directory in a subfolder': {
    files: { 'src/app.ts': print("'a'"), 'src/a': 'ok', a: 'wrong' },
    entry: 'src/app.ts',
    cwd: 'src',
  },
  'a working directory above the project': {
    files: { 'shop/package.json': '{"name":"a"}', 'shop/app.ts': print("'shop/a'"), 'shop/a': 'ok' },
    entry: 'shop/app.ts',
  },
  'a file outside the project': {
    files: {
      'shop/package.json': '{"name":"a"}',
      'shop/app.ts': print("join(__dirname, '..', 'b', 'c')"),
      'b/c': 'ok',
    },
    entry: 'shop/app.ts',
    cwd: 'shop',
  },
  'a link within the project': { files: { 'app.ts': print("'current/a'"), 'v2/a': 'ok' }, links: { current: 'v2' } },
  'a script that CommonJS code reads as text': {
    files: { 'index.js': "console.log(require('fs').readFileSync('schema.js').toString())", 'schema.js': 'ok' },
    entry: 'index.js',
  },
  'a package that is loaded through createRequire': {
    files: {
      'package.json': '{"dependencies":{"a":"1"}}',
      'app.ts': "import { createRequire } from 'node:module'\nconsole.log(createRequire(import.meta.url)('a'))",
      'node_modules/a/index.js': OK,
    },
  },
  'a linked package that links to another': {
    files: {
      'shop/package.json': '{"dependencies":{"a":"1"}}',
      'shop/app.ts': PRINT_A,
      'a/package.json': '{"dependencies":{"b":"1"}}',
      'a/index.js': "module.exports = require('b')",
      'b/package.json': '{"name":"b"}',
      'b/index.js': OK,
      'node_modules/a/index.js': "module.exports = 'the published version'",
    },
    links: { 'shop/node_modules/a': '../../a', 'a/node_modules/b': '../../b' },
    entry: 'shop/app.ts',
    cwd: 'shop',
  },
  'a folder that has no files yet': {
    files: {
      'app.ts': `import { writeFileSync } from 'node:fs'
        writeFileSync('var/uploads/a', '')
        console.log('ok')`,
      'var/uploads/.gitkeep': '',
    },
  },
  'text and JSON imports': {
    files: {
      'app.ts': "import o from './o.txt?raw'\nimport { k } from './k.json'\nconsole.log(o + k)",
      'o.txt': 'o',
      'k.json': '{"k":"k"}',
    },
  },
  'path aliases and decorators': {
    files: {
      'tsconfig.json': '{"compilerOptions":{"experimentalDecorators":true,"paths":{"@/*":["./lib/*"]}}}',
      'app.ts': "import { log } from '@/log'\n@log class ok {}",
      'lib/log.ts': 'export const log = (target: { name: string }) => console.log(target.name)',
    },
  },
  'a worker that imports a development dependency': {
    files: {
      'app.ts': "import { Worker } from 'node:worker_threads'\nnew Worker(new URL('./worker.mjs', import.meta.url))",
      'worker.mjs': PRINT_A,
      'node_modules/a/index.js': OK,
    },
  },
  'a computed import that shares a module with the app': {
    files: {
      'package.json': '{"type":"module"}',
      'app.ts': "import { all } from './all.js'\nawait import('./PLUGIN.js'.toLowerCase())\nconsole.log(all[0])",
      'all.js': 'export const all = []',
      'plugin.js': "import { all } from './all.js'\nall.push('ok')",
    },
  },
  "the app's own CommonJS modules": {
    files: {
      'app.ts': "import { a } from './lib/a.js'\nconsole.log(a)",
      'lib/a.js': "exports.a = require('./b')",
      'lib/b.js': "module.exports = require('a')",
      'node_modules/a/index.js': OK,
    },
  },
  'the order of imports, whatever their kind': {
    files: {
      'app.ts': "import 'first'\nimport './second'\nimport 'third'\nimport './fourth'",
      'node_modules/first/index.js': 'globalThis.order = [1]',
      'second.ts': 'order.push(2)',
      'node_modules/third/index.js': 'order.push(3); export {}',
      'fourth.ts': "console.log(order.join() === '1,2,3' && 'ok')",
    },
  },
  'every form of import of a CommonJS package whose exports are computed': {
    files: {
      'app.ts': `import whole, { ok } from 'a'
        import * as all from 'a'
        import { again } from './again'
        const values = [whole.ok, ok, all.ok, again, (await import('a')).ok, require('a').ok]
        console.log([...new Set(values)].join())`,
      'again.ts': "export { ok as again } from 'a'",
      'node_modules/a/index.js': "module.exports = Object.fromEntries([['ok', 'ok']])",
    },
  },
  'export * from a CommonJS package': {
    files: {
      'app.ts': "import { ok } from './all'\nconsole.log(ok)",
      'all.ts': "export * from 'a'",
      'node_modules/a/index.js': "exports.ok = 'ok'",
    },
  },
  'the default export of a package that was compiled to CommonJS': {
    files: { 'app.ts': PRINT_A, 'node_modules/a/index.js': "exports.__esModule = true; exports.default = 'ok'" },
  },
  'a missing optional package': {
    files: { 'app.ts': "try { require('absent') } catch { console.log('ok') }" },
  },
  "a package's data and WebAssembly": {
    files: {
      'app.ts': PRINT_A,
      'node_modules/a/index.js': `const read = (name) => require('fs').readFileSync(__dirname + '/' + name)
        const { ok } = new WebAssembly.Instance(new WebAssembly.Module(read('a.wasm'))).exports
        module.exports = String.fromCharCode(ok()) + read('.data/k')`,
      'node_modules/a/a.wasm': WASM,
      'node_modules/a/.data/k': 'k',
    },
  },
  "a package's native addon": {
    files: {
      'app.ts': PRINT_A,
      'node_modules/a/index.js': "module.exports = require('./' + process.platform + '.node').db_init && 'ok'",
      [`node_modules/a/${process.platform}.node`]: readLevelAddon(),
    },
  },
  "a package's executable": {
    files: {
      'app.ts': PRINT_A,
      'node_modules/a/index.js': "module.exports = String(require('child_process').execFileSync(__dirname + '/a.sh'))",
      'node_modules/a/a.sh': '#!/bin/sh\nprintf ok',
    },
  },
  'an optional peer that a package requires by a computed name': {
    files: {
      'app.ts': PRINT_A,
      'node_modules/a/package.json': '{"peerDependenciesMeta":{"driver":{"optional":true}}}',
      'node_modules/a/index.js': "module.exports = require('DRIVER'.toLowerCase())",
      'node_modules/driver/index.js': OK,
    },
  },
  'a dependency that nothing names': {
    files: {
      'package.json': '{"dependencies":{"plugin":"1"}}',
      'app.ts': "console.log(require('PLUGIN'.toLowerCase()))",
      'node_modules/plugin/index.js': OK,
    },
  },
  'a development dependency that a string names': {
    files: {
      'package.json': '{"devDependencies":{"a":"1","transport":"1"}}',
      'app.ts': "import load from 'a'\nconsole.log(load({ target: 'transport' }))",
      'node_modules/a/index.js': 'module.exports = ({ target }) => require(target)',
      'node_modules/transport/index.js': OK,
    },
  },
  'two versions of a package': {
    files: {
      'app.ts': "import a from 'a'\nimport b from 'b'\nconsole.log(a + b)",
      'node_modules/a/package.json': '{"dependencies":{"b":"1"}}',
      'node_modules/a/index.js': "module.exports = require('b')",
      'node_modules/a/node_modules/b/index.js': "module.exports = 'o'",
      'node_modules/b/index.js': "module.exports = 'k'",
    },
  },
  "pnpm's links, including those to undeclared packages": {
    files: {
      'app.ts': PRINT_A,
      'node_modules/.pnpm/a@1/node_modules/a/package.json': '{"dependencies":{"@s/b":"1","c":"1"}}',
      'node_modules/.pnpm/a@1/node_modules/a/index.js': "module.exports = require('@s/b')",
      'node_modules/.pnpm/b@1/node_modules/@s/b/index.js': "module.exports = require('c')",
      'node_modules/.pnpm/c@1/node_modules/c/index.js': OK,
    },
    links: {
      'node_modules/a': '.pnpm/a@1/node_modules/a',
      'node_modules/.pnpm/a@1/node_modules/@s/b': '../../../b@1/node_modules/@s/b',
      'node_modules/.pnpm/a@1/node_modules/c': '../../c@1/node_modules/c',
      'node_modules/.pnpm/node_modules/c': '../c@1/node_modules/c',
    },
  },
  'workspaces in TypeScript, and with ignored build output': {
    files: {
      '.git/HEAD': '',
      '.gitignore': 'dist',
      'apps/shop/package.json': '{"name":"shop"}',
      'apps/shop/app.ts': PRINT_A,
      'packages/a/package.json': '{"name":"a","exports":"./index.ts"}',
      'packages/a/index.ts': `${FS}import k from 'b'\nexport default readFileSync(join(__dirname, 'o')) + k`,
      'packages/a/o': 'o',
      'packages/b/package.json': '{"name":"b","main":"dist/index.js","dependencies":{"c":"1"}}',
      'packages/b/dist/index.js': "module.exports = require('./K.js'.toLowerCase())",
      'packages/b/dist/k.js': "module.exports = require('C'.toLowerCase())",
      'packages/b/node_modules/c/index.js': "module.exports = 'k'",
    },
    links: { 'node_modules/a': '../packages/a', 'node_modules/b': '../packages/b' },
    entry: 'apps/shop/app.ts',
  },
}

it.each(Object.entries(CASES))(
  'a release supports %s',
  async (_, { files, links = {}, entry = 'app.ts', cwd = '' }) => {
    const project = new ProjectFolder()
    for (const [name, content] of Object.entries({ 'package.json': '{"name":"shop"}', ...files }))
      chmodSync(project.write(name, content), name.endsWith('.sh') ? 0o755 : 0o644)
    for (const [name, target] of Object.entries(links)) project.link(name, target)
    const location = await releaseSourceOf(join(project.path, entry), { cwd: join(project.path, cwd) })
      .then((source) => cache.fetch(source, Promise.resolve()))
      .finally(() => project.remove())
    const { stdout } = await promisify(execFile)(process.execPath, [location.file], { cwd: location.cwd!, env: {} })
    expect(stdout).toBe('ok\n')
  },
)
