import { execFileSync } from 'node:child_process'
import { truncateSync } from 'node:fs'
import { join } from 'node:path'
import { describe, expect, it, onTestFinished } from 'vitest'
import { defineApp } from '../../../src/app/index.js'
import { bundleApp } from '../../../src/platform/deploy/bundle.js'
import { decodeIndex } from '../../../src/platform/deploy/file-index.js'
import { Compiler } from '../../../src/platform/deploy/packaging/compile.js'
import { expectPlatform } from '../../../src/platform/deploy/platform.js'
import { generateSecretsKey } from '../../../src/platform/deploy/secrets.js'
import { ProjectFolder } from '../../support/project-folder.js'

type Files = Record<string, string | Uint8Array>

function projectWith(files: Files): ProjectFolder {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  for (const [name, content] of Object.entries({ 'app.ts': '', ...files })) project.write(name, content)
  return project
}

async function bundle(project: ProjectFolder) {
  const result = await bundleApp(join(project.path, 'app.ts'), { cwd: project.path })
  return { ...result, paths: decodeIndex(result.code).files.map(({ path }) => path) }
}

const bundleProject = (files: Files) => bundle(projectWith({ 'package.json': '{"name":"shop"}', ...files }))
const BASE = ['app.ts', 'app.ts.mjs', 'package.json']

describe('bundling', () => {
  it.each([
    ['a syntax error', '\nconst a: = 1', /app\.ts:2:10/],
    ['a missing file', "import './gone.js'", /gone\.js/],
    ['a missing package', "import 'left-pad'", /app\.ts imports left-pad, which cannot be found: install it/],
    ['a binary file as text', "export { default } from './logo.png?raw'", /logo\.png is not UTF-8 text.*readFileSync/s],
  ])('refuses %s', async (_, source, message) => {
    await expect(bundleProject({ 'app.ts': source, 'logo.png': Buffer.of(0x89, 0xff) })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringMatching(message),
    })
  })

  it('refuses an app that is too large, and names the cause', async () => {
    const project = projectWith({ 'package.json': '{}' })
    truncateSync(project.write('video.mp4', ''), 2 ** 30)
    await expect(bundle(project)).rejects.toMatchObject({
      code: 'TOO_LARGE',
      message: expect.stringMatching(/at most 1024 MiB.*video\.mp4 \(1024 MiB\)/),
    })
  })

  it('compiles `await using` to as many microtasks as earlier versions did, so that open runs keep their order', async () => {
    const source = `
      let ticks = 0
      const count = async () => { for (; ticks < 50; ticks++) await null }
      const use = async () => { await using _ = { async [Symbol.asyncDispose]() {} } }
      void count()
      await use()
      console.log(ticks)`
    const project = projectWith({ 'app.ts': source })
    const options = { onFile() {}, embedsSources: false, loadedByPath: new Set<string>() }
    const { entry, outputs } = await new Compiler(join(project.path, 'app.ts'), options).compileApp()
    const compiled = project.write('compiled.mjs', outputs.get(entry)!)
    expect(Number(execFileSync(process.execPath, [compiled], { encoding: 'utf8' }))).toBe(3)
  })

  it('gives the same result for the same files', async () => {
    const project = projectWith({ 'package.json': '{}', 'a.md': 'a' })
    expect((await bundle(project)).sha256).toBe((await bundle(project)).sha256)
  })

  it('does not upload a file that has changed since it was hashed', async () => {
    const project = projectWith({ 'package.json': '{}', 'a.md': 'a' })
    const { chunks } = await bundle(project)
    project.write('a.md', 'b')
    await expect(Promise.all([...chunks!.values()].map(({ read }) => read()))).rejects.toThrow('a.md changed during')
  })
})

describe('a release', () => {
  const key = generateSecretsKey()

  it.each<[string, Files]>([
    ['environment files', { '.env': 'A=1', 'config/.env.production': 'A=1', 'production.env': 'A=1' }],
    ['hidden files and folders', { '.git/config': '', '.npmrc': '', '.holdfast/secrets.key': '' }],
    ['private keys under any name', { 'tls.pem': key, deploy: key, 'account.json': JSON.stringify({ key }) }],
    ['key stores', { 'a.key': '', 'a.p12': '', 'terraform.tfstate': '' }],
    ['copies of secrets', { 'prod.env.bak': '', 'prod.env~': '', 'CERT.PFX': '', 'prod.tfvars.json': '' }],
    [
      'the credentials of other tools',
      {
        credentials: `[default]\naws_secret_access_key = ${'a'.repeat(40)}`,
        'cluster.yaml': `users:\n- user:\n    client-key-data: ${'a'.repeat(64)}`,
        'server.ppk': 'PuTTY-User-Key-File-3: ssh-ed25519',
        'keys.txt': `AGE-SECRET-KEY-1${'A'.repeat(58)}`,
      },
    ],
    ['the data of nodes', { 'data/FORMAT': '', 'data/node.json': '', 'dev/dev.json': '', 'dev/node-1/x': '' }],
    ['other databases, and logs', { 'pg/PG_VERSION': '', 'app.sqlite': '', 'app.db-wal': '', 'out.log': '' }],
    [
      'the export of an app, even in a named folder',
      {
        'app.ts': "export const a = 'data'",
        'data/shop/manifest.json': JSON.stringify({ app: 'shop', cluster: 'c0'.repeat(16) }, null, 2),
        'data/shop/states/cart.jsonl': '',
      },
    ],
    ['interrupted exports', { 'all.jsonl.0a1b2c3d.part': '', 'shop.0a1b2c3d.part/manifest.json': '' }],
    ['what Git ignores', { '.gitignore': 'uploads/', 'uploads/a': '', 'web/.gitignore': '*.tmp', 'web/a.tmp': '' }],
    ['secrets that Git tracks', { '.gitignore': '!.env', '.env': '' }],
    ['what .holdfastignore lists', { '.holdfastignore': 'docs', 'docs/a.md': '' }],
    ['packages that nothing needs', { 'node_modules/vitest/index.js': '' }],
    ['the library', { 'app.ts': "export * from 'holdfast/app'", 'node_modules/holdfast/app.js': '' }],
    ['imported types', { 'app.ts': "import type { A } from 'a'", 'node_modules/a/index.js': '' }],
  ])('leaves out %s', async (_, files) => {
    expect((await bundleProject(files)).paths).toEqual(BASE)
  })

  it.each<[string, Files, string[]]>([
    ['files that the code never names', { 'views/a.ejs': '', empty: '' }, ['views/a.ejs', 'empty']],
    [
      'a certificate that the code names',
      { 'app.ts': "export const a = 'ca.pem'", 'ca.pem': '-----BEGIN CERTIFICATE-----' },
      ['ca.pem'],
    ],
    [
      'data in a folder that the code names',
      { 'app.ts': "export const a = 'rates'", 'rates/eu.csv': '' },
      ['rates/eu.csv'],
    ],
    ['imported text', { 'app.ts': "export { default } from './terms.txt?raw'", 'terms.txt': '' }, ['terms.txt']],
    [
      'text that becomes a constant',
      { 'app.ts': "import t from './t.txt?raw'\nconsole.log(t)", 't.txt': 'hi' },
      ['t.txt'],
    ],
    ['data that .holdfastignore asks for', { '.holdfastignore': '!rates', 'rates/eu.csv': '' }, ['rates/eu.csv']],
    ['code with the name of a secret', { 'a.env.js': '', 'credentials.json': '{}' }, ['a.env.js', 'credentials.json']],
    ['what .holdfastignore asks for', { '.holdfastignore': '!geo.db', 'geo.db': '' }, ['geo.db']],
    [
      'a folder that .holdfastignore asks for, but not its secrets',
      { '.gitignore': 'dist', '.holdfastignore': '!dist', 'dist/js/a.js': '', 'dist/.env': '' },
      ['dist/js/a.js'],
    ],
    [
      'an ignored folder from which it imports code',
      { '.gitignore': 'gen', 'app.ts': "import './gen/a.cjs'", 'gen/a.cjs': '', 'gen/schema': '' },
      ['gen/a.cjs', 'gen/schema'],
    ],
  ])('has %s', async (_, files, expected) => {
    expect((await bundleProject(files)).paths).toEqual([...BASE, ...expected].sort())
  })

  it.each([
    'key.txt',
    'notes/test-key.txt',
    'all.jsonl.gz',
    'Customers.CSV',
    'holdfast-keys.tar',
    'ca.crt',
    'nohup.out',
  ])('leaves out %s if no code names it, and says so', async (name) => {
    expect(await bundleProject({ [name]: 'x' })).toMatchObject({
      paths: BASE,
      warnings: [expect.stringContaining(name)],
    })
  })

  it('does not warn of a stray file that .holdfastignore lists', async () => {
    expect(await bundleProject({ 'key.txt': 'x', '.holdfastignore': 'key.txt' })).toMatchObject({
      paths: BASE,
      warnings: [],
    })
  })

  it('has only the files that its code names if there is no package.json', async () => {
    const project = projectWith({
      'app.ts': "export const a = ['./a.txt', '.', '..', '/']",
      'a.txt': '',
      'taxes.pdf': '',
    })
    expect((await bundle(project)).paths).toEqual(['a.txt', 'app.ts', 'app.ts.mjs'])
  })

  it('does not have the target of an excluded link', async () => {
    const project = projectWith({ 'package.json': '{}', 'app.ts': "export const a = '.env'" })
    project.link('.env', projectWith({}).write('settings', 'A=1'))
    expect((await bundle(project)).paths).toEqual(BASE)
  })

  it("follows only the project's own .gitignore in a repository that ignores everything", async () => {
    const own = { 'shop/package.json': '{}', 'shop/.gitignore': 'private', 'shop/private': '', 'shop/public': '' }
    const project = projectWith({ '.git/HEAD': '', '.gitignore': '*', ...own })
    const { files } = decodeIndex((await bundleApp(project.write('shop/app.ts', ''))).code)
    expect(files.map(({ path }) => path)).toEqual([...BASE, 'public'])
  })

  it('leaves out what Git ignores only on this machine', async () => {
    const project = projectWith({ 'package.json': '{}', 'notes.md': '', 'passwords.md': '' })
    const git = (...args: string[]) => execFileSync('git', args, { cwd: project.path, stdio: 'pipe' })
    git('init')
    git('config', 'core.excludesFile', project.write('.global-ignore', 'notes.md'))
    project.write('.git/info/exclude', '/passwords.md')
    expect((await bundle(project)).paths).toEqual(BASE)
  })

  it('does not follow a link out of the project', async () => {
    const project = projectWith({ 'package.json': '{}' })
    project.link('elsewhere', projectWith({}).path)
    expect(decodeIndex((await bundle(project)).code)).toMatchObject({ links: [], files: { length: BASE.length } })
  })

  it.each([
    ['', [expect.stringMatching(/app\.ts names .*public, which is not deployed.*\.gitignore.*write !\/public/)]],
    ['/public', []],
  ])('warns of an ignored file that its code names, with %j in .holdfastignore', async (rule, expected) => {
    const files = { 'app.ts': "export const a = 'public'", 'public/a': '', '.gitignore': 'public' }
    const { warnings, paths } = await bundleProject({ ...files, '.holdfastignore': rule })
    expect([warnings, paths]).toEqual([expected, BASE])
  })
})

describe('native code', () => {
  const RUNNER = { os: 'linux', cpu: 'x64', libc: 'glibc', abi: '115' }
  const elf = (machine: number, ...names: string[]) =>
    Buffer.concat([
      Buffer.from('\x7fELF\x02\x01'),
      Buffer.alloc(12),
      Buffer.of(machine, 0),
      Buffer.from(`${names.join('\0')}\0`),
    ])
  const fitting = elf(62, 'libc.so.6', 'napi_register_module_v1')
  const macOs = Buffer.from('cffaedfe0c000001'.padEnd(64, '0'), 'hex')
  const optional = (variants: Record<string, object>): Files => ({
    'node_modules/a/package.json': JSON.stringify({ name: 'a', optionalDependencies: variants }),
    ...Object.fromEntries(
      Object.entries(variants).map(([name, json]) => [`node_modules/${name}/package.json`, JSON.stringify(json)]),
    ),
  })

  async function check(files: Files): Promise<void> {
    const base = {
      'app.ts': "export const driver = 'a'",
      'package.json': '{"dependencies":{"a":"1"}}',
      'node_modules/a/package.json': '{"name":"a"}',
    }
    expectPlatform((await bundleProject({ ...base, ...files })).native!, RUNNER)
  }

  it.each<[string, Files]>([
    ['darwin-arm64', { 'node_modules/a/a.node': macOs }],
    ['win32', { 'node_modules/a/a.node': 'MZ'.padEnd(64) }],
    ['linux-arm64-glibc', { 'node_modules/a/a.node': elf(183, 'libc.so.6') }],
    ['linux-x64-musl', { 'node_modules/a/a.node': elf(62, 'libc.musl-x86_64.so.1') }],
    ['linux-x64 with Node.js ABI 127', { 'node_modules/a/a.node': elf(62, 'node_register_module_v127') }],
    ['linux-x64 with Node.js ABI 108', { 'node_modules/a/node.abi108.node': elf(62, 'node_module_register') }],
    ['darwin-x64', optional({ 'a-darwin-x64': { os: ['darwin'], cpu: ['x64'] } })],
  ])('is refused if it is built for %s', async (platform, files) => {
    await expect(check(files)).rejects.toMatchObject({
      code: 'FAILED_PRECONDITION',
      message: expect.stringContaining(
        `a runner is linux-x64-glibc with Node.js ABI 115, but a is built for ${platform}.`,
      ),
    })
  })

  it.each<[string, Files]>([
    ['one of several prebuilds fits', { 'node_modules/a/mac.node': macOs, 'node_modules/a/linux.node': fitting }],
    [
      'one of several optional dependencies fits',
      {
        ...optional({ 'a-darwin': { os: ['darwin'] }, 'a-linux': { os: ['linux'] } }),
        'node_modules/a-darwin/a.node': macOs,
        'node_modules/a-linux/a.node': fitting,
      },
    ],
    ['only macOS needs it', { ...optional({ fsevents: { os: ['darwin'] } }), 'node_modules/fsevents/a.node': macOs }],
  ])('is accepted if %s', async (_, files) => {
    await expect(check(files)).resolves.toBeUndefined()
  })
})

it.each([
  [{ minHosts: 3, maxHosts: 2 }, 'minHosts is 3; expected at most maxHosts'],
  [{ memoryMb: 64 }, 'memoryMb is 64; expected at least 128'],
  [{ idleTimeout: 5 }, 'idleTimeout is 5'],
  [{ http: '0.0.0.0:80' }, 'http'],
  [{ publicOrigins: ['example.com'] }, 'an origin is "example.com"'],
  [{ cors: { origins: ['example.com'] } }, 'an origin is "example.com"'],
  [{ trustedProxies: ['localhost'] }, 'a trusted proxy is "localhost"'],
  [{ clientLimits: { callsPerSecond: 5 } }, 'expected { perCaller, perAddress }'],
  [{ clientLimits: { perCaller: { watches: 0 } } }, 'watches is 0'],
])('defineApp refuses %j', (config, message) => {
  expect(() => defineApp(config as object)).toThrow(message)
})
