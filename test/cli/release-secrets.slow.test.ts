import { randomUUID } from 'node:crypto'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { deployKeys } from '../../src/common/base/app-keys.js'
import { bundleApp } from '../../src/platform/deploy/bundle.js'
import { decodeIndex, hashChunk } from '../../src/platform/deploy/file-index.js'
import { readActiveFiles } from '../../src/platform/deploy/release-data.js'
import { listReleases } from '../../src/platform/deploy/releases.js'
import { readSpec } from '../../src/platform/deploy/spec.js'
import { ProductionFixture } from '../deploy/production.js'
import { ProjectFolder } from '../support/project-folder.js'
import { CliHarness } from './harness.js'

const APP = `import { workflow } from 'holdfast/app'
export const assets = 'public'
export const greet = workflow('greet', { shards: 1 }, async () => 'hello')`
const newSecret = () => `pay_live_${randomUUID()}`
const SECRET = newSecret()

const fixture = new ProductionFixture()
const shop = () => ({ db: fixture.root, app: 'shop' })
/** The user `prometheus` has a certificate, and is given the permission to deploy. */
const asDeployer = (line: string, input = '') => fixture.cli('user-prometheus', line, input)
const setSecret = (value: string) => asDeployer('env set shop API_KEY --secret', `${value}\n`)
const deploy = ({ path }: ProjectFolder) => asDeployer(`deploy ${path}/app.ts --app shop --min-healthy-time 0`)
const refusal = (text: string) => ({ exit: 5, err: expect.stringContaining(text) })

function projectWith(files: Record<string, string>): ProjectFolder {
  const project = new ProjectFolder()
  onTestFinished(() => project.remove())
  const all = { 'app.ts': APP, 'package.json': '{"name":"shop"}', ...files }
  for (const [name, content] of Object.entries(all)) project.write(name, content)
  return project
}

/** Whether the store has a chunk with exactly this content. */
async function isStored(content: string): Promise<boolean> {
  const hash = hashChunk(Buffer.from(content))
  for await (const { key } of fixture.root.scan({ keyType: 'tuple', includeInternal: true, keysOnly: true }))
    if (String(key).includes(hash)) return true
  return false
}

beforeAll(async () => {
  await fixture.up(['shop'])
  await fixture.startRunner()
  await fixture.cli('user-root', 'user grant prometheus deploy:shop')
  await fixture.root.put('customers/zenobia', '12 Harbour Road')
  await fixture.root.auth.putUser('ann', { roles: [], password: 'a secret of ann' })
  expect(await setSecret(SECRET)).toMatchObject({ exit: 0 })
})
afterAll(() => fixture.clear())

it.each(['123', 'hunter2', 'postgres://shop:hunter2@db/shop', '{"user":"shop","password":"hunter2"}'])(
  'the short secret %s is refused',
  async (value) => {
    expect(await setSecret(value)).toMatchObject({ exit: 2, err: expect.stringContaining('at least 12 characters') })
  },
)

it('a short secret is encrypted after --allow-short, with a warning', async () => {
  const result = await asDeployer('env set shop PARTNER --secret --allow-short', 'hello\n')
  expect(result).toMatchObject({ exit: 0, err: expect.stringContaining('errors will not mask it') })
  expect((await readSpec(shop())).env).toHaveProperty('PARTNER.secret')
})

it('--allow-short does not store a plain variable', async () => {
  const result = await asDeployer('env set shop PIN=1234 --allow-short')
  expect(result).toMatchObject({ exit: 2, err: expect.stringContaining('needs --secret') })
})

// Each test continues where the one before it ended.
describe('a deploy', () => {
  it('leaves out the key.txt of the guide, and names what it adds', async () => {
    const { exit, err } = await deploy(projectWith({ 'key.txt': `${SECRET}\n`, 'rates.json': '{}' }))
    expect(exit, err).toBe(0)
    expect(err).toMatch(/besides code: rates\.json\nwarning: these files are not deployed.*key\.txt/)
    expect((await readActiveFiles(shop())).map(({ path }) => path)).not.toContain('key.txt')
  })

  it('explains a missing file if the release fails to load, and names no file twice', async () => {
    const source = "import { readFileSync } from 'node:fs'\nreadFileSync('rates-' + 2027 + '.csv')"
    const { err } = await deploy(projectWith({ 'app.ts': source, 'rates-2027.csv': '', 'rates.json': '{}' }))
    expect(err).toMatch(/ENOENT.*not deployed.*rates-2027\.csv/s)
    expect(err).not.toContain('rates.json')
  })
})

describe('even in a folder that the code names, a release lacks the output of', () => {
  beforeAll(async () => {
    expect(await fixture.cli('user-root', 'invoke greet --id 1 --app shop')).toMatchObject({ exit: 0 })
  })

  it.each([
    'export',
    'auth export',
    'debug',
    'workflow journal greet/1 --app shop',
    'backup create PATH --backup-key none',
    'backup create-key PATH',
    'env create-key PATH',
  ])('holdfast %s', async (command) => {
    const project = projectWith({ 'public/logo.svg': '<svg/>' })
    const line = command.replace('PATH', join(project.path, 'public/output'))
    const isLocal = command.includes('create-key')
    const { exit, out, err } = await (isLocal ? new CliHarness().run(line.split(' ')) : fixture.cli('user-root', line))
    expect(exit, err).toBe(0)
    if (!command.includes('PATH')) project.write('public/output', out)
    const { files } = decodeIndex((await bundleApp(join(project.path, 'app.ts'))).code)
    expect(files.map(({ path }) => path)).toEqual(['app.ts', 'app.ts.mjs', 'package.json', 'public/logo.svg'])
  })
})

describe('a release that comes after a secret', () => {
  it.each([
    ['settings.json', JSON.stringify({ apiKey: SECRET })],
    ['public/key.txt', SECRET],
    ['app.ts', `throw new Error('${SECRET}')`],
    ['node_modules/client/index.js', `exports.key = '${SECRET}'`],
  ])('is refused and deleted if %s contains it', async (file, content) => {
    const before = await listReleases(shop())
    const base = { 'app.ts': `import 'client'\n${APP}`, 'node_modules/client/index.js': '' }
    const result = await deploy(projectWith({ ...base, [file]: content }))
    expect(result).toMatchObject(refusal(`${file} contains the secret API_KEY`))
    expect(result.err).toContain('revoke it, and set a new one')
    expect(result.err).not.toContain(SECRET)
    expect(await listReleases(shop())).toEqual(before)
    expect(await isStored(content)).toBe(false)
  })
})

describe('a secret that comes after a release', () => {
  const value = newSecret()

  it('is refused while that release is still being deployed, and once it is active', async () => {
    const { env } = await readSpec(shop())
    const gate = projectWith({}).write('gate', '')
    const waitAtGate = `import { existsSync } from 'node:fs'
      while (existsSync('${gate}')) await new Promise((resolve) => setTimeout(resolve, 20))`
    const deploying = deploy(projectWith({ 'app.ts': `${APP}\n${waitAtGate}`, token: value }))
    await expect.poll(async () => (await readSpec(shop())).candidate).not.toBeNull()
    expect(await setSecret(value)).toMatchObject(refusal('token contains the secret API_KEY'))
    rmSync(gate)
    expect(await deploying).toMatchObject({ exit: 0 })
    expect(await setSecret(value)).toMatchObject(refusal('deploy again, and run `holdfast release delete'))
    expect((await readSpec(shop())).env).toEqual(env)
  })

  it('is refused while a rollback could bring it back, with a command that deletes it', async () => {
    expect(await deploy(projectWith({}))).toMatchObject({ exit: 0 })
    const [, command] = /`holdfast (release delete .*?)`/.exec((await setSecret(value)).err)!
    expect(await isStored(value)).toBe(true)
    expect(await asDeployer(command!)).toMatchObject({ exit: 0 })
    expect(await isStored(value)).toBe(false)
  })

  it('is set, with a warning, if an old release is corrupt', async () => {
    await fixture.root.put(deployKeys.code('shop', 1, 0), Buffer.from('damaged'))
    const warning = expect.stringContaining('release 1 was not searched')
    expect(await setSecret(newSecret())).toMatchObject({ exit: 0, err: warning })
  })
})
