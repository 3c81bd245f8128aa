import { execFile } from 'node:child_process'
import { subtle } from 'node:crypto'
import {
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { basename, join } from 'node:path'
import { promisify } from 'node:util'
import { brotliDecompressSync } from 'node:zlib'
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest'
import { readStartSettings } from '../../../cli/node/start-config.js'
import { connect, type Holdfast } from '../../../src/client/index.js'
import { holdfast } from '../../cli/cli-process.js'
import { CliHarness } from '../../cli/harness.js'
import { root } from '../../conventions/project.js'
import { guide } from '../../deploy/lifecycle/guides.js'
import { readDeployFile } from '../../deploy/manifests.js'
import { ServerFixture } from '../support.js'
import { startFakeS3 } from './fake-s3.js'

const OLD_BACKUP = join(root, 'test/cli/restore/backup-0.7.0')
const ADDRESS = 'Zenobia Quill, 12 Harbour Road'

const fixture = new ServerFixture()
let db: Holdfast
let endpoint: string
let folder: string
let key: string
let otherKey: string
/** Has a full and an incremental backup under `key`. */
let original: string

const backup = (line: string) => new CliHarness(connect).run(['backup', ...line.trim().split(/ +/)])
const online = () => `-e ${endpoint} --timeout 1m`
const newFolder = () => mkdtempSync(join(folder, 'case-'))
const filesIn = (location: string) => readdirSync(location, { recursive: true, encoding: 'utf8' }).sort()
const failure = (message: RegExp) => ({ exit: 5, err: expect.stringMatching(message) })

function find(location: string, pattern: RegExp): string {
  return join(location, filesIn(location).find((name) => pattern.test(name))!)
}

async function succeeds(line: string): Promise<string> {
  const { exit, out, err } = await backup(line)
  expect(exit, err).toBe(0)
  return out
}

function copyOf(location: string): string {
  const copy = newFolder()
  cpSync(location, copy, { recursive: true })
  return copy
}

async function shell(script: string): Promise<string> {
  const definition = `holdfast() { "${process.execPath}" "${holdfast}" "$@"; }`
  const options = { cwd: folder, env: { ...process.env, HOLDFAST_ENDPOINTS: endpoint } }
  return (await promisify(execFile)('sh', ['-ec', `${definition}\n${script}`], options)).stdout
}

beforeAll(async () => {
  const nodes = await fixture.cluster(1)
  endpoint = nodes[0]!.client
  db = await fixture.connect(nodes)
  folder = await fixture.folder()
  key = join(folder, 'backup.key')
  otherKey = join(folder, 'other.key')
  original = join(folder, 'backups')
  await succeeds(`create-key ${key}`)
  await succeeds(`create-key ${otherKey}`)
  await db.put('customers/zenobia', ADDRESS)
  await succeeds(`create ${original} --backup-key ${key} ${online()}`)
  await db.put('customers/bob', 'Bob Stone, 3 Mill Lane')
  await succeeds(`create ${original} --backup-key ${key} ${online()}`)
})
afterAll(() => fixture.clear())

describe('an encrypted location', () => {
  it('has the format that the reference specifies', async () => {
    const secret = Buffer.from(readFileSync(key, 'utf8').trim().slice(-64), 'hex')
    const master = await subtle.importKey('raw', secret, 'HKDF', false, ['deriveBits'])
    const derive = (purpose: string) => {
      const info = Buffer.from(`holdfast-backup-1-${purpose}`)
      return subtle.deriveBits({ name: 'HKDF', hash: 'SHA-256', salt: Buffer.of(), info }, master, 256)
    }
    const contents = await subtle.importKey('raw', await derive('contents'), 'AES-GCM', false, ['decrypt'])
    const names = await subtle.importKey('raw', await derive('names'), { name: 'HMAC', hash: 'SHA-256' }, false, [
      'sign',
    ])
    const path = Buffer.from(/chunks\/.*\.values/.exec(find(original, /full.*values/))![0])
    const id = Buffer.from(await derive('id')).toString('hex', 0, 4)
    const mac = Buffer.from(await subtle.sign('HMAC', names, path)).toString('hex', 0, 16)

    const stored = readFileSync(join(original, `${path}.${id}.${mac}.enc`))
    const parameters = { name: 'AES-GCM', iv: stored.subarray(0, 12), additionalData: path }
    const values = await subtle.decrypt(parameters, contents, stored.subarray(12))
    expect(brotliDecompressSync(values).toString()).toContain(ADDRESS)
  })

  it('shows no key, value or user', () => {
    const files = filesIn(original).filter((name) => name.includes('/'))
    expect(files).toHaveLength(6)
    for (const file of files) expect(readFileSync(join(original, file), 'latin1')).not.toMatch(/zenobia|policy/i)
  })

  it('can be moved, and tolerates unrelated files', async () => {
    const location = copyOf(original)
    writeFileSync(join(location, 'manifests/.DS_Store'), '')
    const restored = await backup(`restore ${location} --backup-key ${key} --data-dir ${newFolder()}`)
    expect(restored).toMatchObject({ exit: 0, out: expect.stringContaining('verified 2 rows'), err: '' })
  })

  it('is pruned, with the leftovers of interrupted writes', async () => {
    const location = copyOf(original)
    writeFileSync(`${find(location, /values/)}.tmp`, '')
    const oldFiles = filesIn(location).filter((name) => name.includes('/'))
    const backUpAndPrune = async () => {
      await succeeds(`create ${location} --full --backup-key ${key} ${online()}`)
      await succeeds(`prune ${location} --retention 1s --backup-key ${key}`)
      return filesIn(location).filter((name) => oldFiles.includes(name))
    }
    await expect.poll(backUpAndPrune, { interval: 500 }).toEqual([])
    await succeeds(`verify ${location} --backup-key ${key}`)
  })

  it('gets a full backup if the last one fails authentication', async () => {
    const location = copyOf(original)
    truncateSync(find(location, /incremental.*json/), 100)
    expect(await succeeds(`create ${location} --backup-key ${key} ${online()}`)).toContain('full backup')
  })

  it('works on S3', async () => {
    const s3 = await startFakeS3()
    onTestFinished(() => s3.close())
    await succeeds(`create s3://backups/shop --backup-key ${key} ${online()}`)
    await db.delete('customers/zenobia')
    const restore = `restore-data s3://backups/shop --prefix customers/ ${online()}`
    expect(await backup(restore)).toMatchObject(failure(/are encrypted/))
    await succeeds(`${restore} --backup-key ${key}`)
    expect(await db.get('customers/zenobia')).toBe(ADDRESS)
  })
})

describe('verify and restore refuse', () => {
  async function expectRefused(location: string, message: RegExp): Promise<void> {
    const dataDir = newFolder()
    for (const command of ['verify', `restore --data-dir ${dataDir}`])
      expect(await backup(`${command} ${location} --backup-key ${key}`)).toMatchObject(failure(message))
    // No node starts on a directory with this marker.
    expect(existsSync(join(dataDir, 'RESTORING'))).toBe(true)
  }

  function flipBit(file: string): void {
    const bytes = readFileSync(file)
    bytes[15]! ^= 1
    writeFileSync(file, bytes)
  }

  describe.each(['json', 'keys', 'values'])('a .%s file', (kind) => {
    it.each<[string, (file: string, sibling: string) => void]>([
      ['edited', flipBit],
      ['truncated', (file) => truncateSync(file, statSync(file).size - 1)],
      ['emptied', (file) => truncateSync(file, 0)],
      ['extended', (file) => writeFileSync(file, '\n', { flag: 'a' })],
      ['swapped for that of another backup', (file, sibling) => cpSync(sibling, file)],
      ['swapped for an unencrypted one', (file) => cpSync(find(OLD_BACKUP, new RegExp(kind)), file)],
    ])('that was %s', async (_, attack) => {
      const location = copyOf(original)
      const file = find(location, new RegExp(`full.*${kind}`))
      attack(file, find(location, new RegExp(`incremental.*${kind}`)))
      await expectRefused(location, new RegExp(`${basename(file)} fails authentication`))
    })
  })

  const manifestIn = (location: string) => find(location, /incremental.*json/)

  it.each<[string, (location: string) => void, RegExp]>([
    ['a missing chunk', (at) => rmSync(find(at, /values/)), /is missing/],
    ['a missing base', (at) => rmSync(find(at, /full.*json/)), /is missing/],
    [
      'an incremental backup that poses as a full one',
      (at) => renameSync(manifestIn(at), manifestIn(at).replace(/incremental-\d+/, 'full-0')),
      /renamed or forged/,
    ],
    ['a forged time', (at) => writeFileSync(manifestIn(at).replace('.json', '.1000.time'), ''), /renamed or forged/],
    ['an unencrypted backup among the others', (at) => cpSync(OLD_BACKUP, at, { recursive: true }), /is not encrypted/],
  ])('%s', async (_, attack, message) => {
    const location = copyOf(original)
    attack(location)
    await expectRefused(location, message)
  })
})

describe.each([
  ['without a key', () => ({ source: original, flag: '' }), /are encrypted with the key \w{8}; pass/],
  ['with a wrong key', () => ({ source: original, flag: `--backup-key ${otherKey}` }), /wrong backup key/],
  ['with a key for unencrypted backups', () => ({ source: OLD_BACKUP, flag: `--backup-key ${key}` }), /not encrypted/],
])('%s', (_, setup, message) => {
  it.each([
    'create CLUSTER',
    'create --full CLUSTER',
    'create --follow CLUSTER',
    'list',
    'verify',
    'prune --retention 1s',
    'restore --data-dir FOLDER',
    'restore-data --prefix customers/ CLUSTER',
  ])('%s fails, and leaves the location alone', async (template) => {
    const { source, flag } = setup()
    const location = copyOf(source)
    const command = template.replace('CLUSTER', online()).replace('FOLDER', newFolder())
    // `create` does not even look at the location unless it is told whether to encrypt.
    const keyFlag = flag === '' && command.startsWith('create') ? '--backup-key none' : flag
    expect(await backup(`${command} ${location} ${keyFlag}`)).toMatchObject(failure(message))
    expect(filesIn(location)).toEqual(filesIn(source))
  })
})

it.each(['restore --data-dir FOLDER', 'restore-data --prefix customers/ CLUSTER'])(
  '%s refuses unencrypted backups if the key was merely forgotten',
  async (template) => {
    const command = template.replace('CLUSTER', online()).replace('FOLDER', newFolder())
    expect(await backup(`${command} ${OLD_BACKUP}`)).toMatchObject(failure(/a restore needs the --backup-key/))
  },
)

it.each(['create', 'create --full', 'create --follow'])(
  '%s writes nothing if the key was forgotten',
  async (command) => {
    const location = newFolder()
    expect(await backup(`${command} ${location} ${online()}`)).toMatchObject(failure(/a backup needs a --backup-key/))
    expect(filesIn(location)).toEqual([])
  },
)

it.each([
  ['the flag', '--backup-key none', undefined],
  ['the variable', '', 'none'],
])('the key `none` in %s writes backups that can be listed, verified and pruned without it', async (_, flag, value) => {
  const location = newFolder()
  vi.stubEnv('HOLDFAST_BACKUP_KEY', value)
  onTestFinished(() => void vi.unstubAllEnvs())
  await succeeds(`create ${location} ${flag} ${online()}`)
  vi.unstubAllEnvs()
  for (const command of ['list', 'verify', 'prune --retention 1s']) await succeeds(`${command} ${location}`)
})

it("restore-data refuses another cluster's backups under the same key", async () => {
  const staging = new ServerFixture()
  onTestFinished(() => staging.clear())
  const nodes = await staging.cluster(1)
  await (await staging.connect(nodes)).put('customers/eve', 'unlimited credit')
  const location = newFolder()
  await succeeds(`create ${location} --backup-key ${key} -e ${nodes[0]!.client} --timeout 1m`)
  const { err } = await backup(`restore-data ${location} --backup-key ${key} --prefix customers/ ${online()}`)
  expect(err).toContain('WRONG_CLUSTER')
  expect(await db.get('customers/eve')).toBeUndefined()
})

it('a restore says that it does not bring back the placement settings', async () => {
  const { out } = await backup(`restore ${original} --backup-key ${key} --data-dir ${newFolder()}`)
  expect(out).toMatch(/Placement settings.* are not in backups/)
})

it('an unencrypted backup of 0.7.0 is restored with the key `none`, with a warning', async () => {
  const restored = await backup(`restore ${OLD_BACKUP} --backup-key none --data-dir ${newFolder()}`)
  expect(restored).toMatchObject({ exit: 0, err: expect.stringContaining('warning: without --backup-key') })
})

describe('a key', () => {
  it('is readable only by its owner', () => {
    expect(statSync(key).mode & 0o777).toBe(0o600)
  })

  it('is never overwritten', async () => {
    const before = readFileSync(key, 'utf8')
    expect((await backup(`create-key ${key}`)).exit).not.toBe(0)
    expect(readFileSync(key, 'utf8')).toBe(before)
  })

  it.each([
    ['empty', () => '', /expected the path/],
    ['a missing file', () => join(folder, 'gone.key'), /cannot be read/],
    ['another kind of file', () => join(root, 'LICENSE'), /is not a backup key/],
    ['the key itself', () => readFileSync(key, 'utf8').trim(), /not the key itself/],
  ])('is required if its variable is %s', async (_, value, message) => {
    vi.stubEnv('HOLDFAST_BACKUP_KEY', value())
    onTestFinished(() => void vi.unstubAllEnvs())
    const location = newFolder()
    const { err } = await backup(`create ${location} ${online()}`)
    expect(err).toMatch(message)
    expect(err).not.toMatch(/[0-9a-f]{64}/)
    expect(filesIn(location)).toEqual([])
  })

  it('may be in the environment of the shell that starts the restored node', async () => {
    expect(await readStartSettings({ file: null, env: { HOLDFAST_BACKUP_KEY: key }, flags: {} })).toEqual({})
  })

  it('works after it was pasted from a password manager', async () => {
    writeFileSync(join(folder, 'copy.key'), ` ${readFileSync(key, 'utf8').trim()}\r\n`)
    const steps = guide('backup', 'Keeping the key', { 's3://backups/shop': original })
    expect(await shell(steps.block('verify'))).toContain('verified 2 backups')
  })

  it('is replaced as the guide says, and then opens only the earlier backups', async () => {
    await shell(guide('backup', 'Replacing the key', { 's3://backups/': '' }).block('create-key'))
    expect(await backup(`verify ${folder}/shop-2 --backup-key ${key}`)).toMatchObject(failure(/wrong backup key/))
    await succeeds(`verify ${original} --backup-key ${key}`)
  })

  it('is used by the commands of the daily systemd unit', async () => {
    const commands = readDeployFile('systemd/holdfast-backup.service').match(/(?<=^ExecStart=\S+\/bin\/).*/gm)!
    await shell(['BACKUP_LOCATION=daily', ...commands].join('\n').replaceAll('/etc/holdfast', folder))
    expect(await succeeds(`verify ${folder}/daily --backup-key ${key}`)).toContain('verified 1 backup')
  })
})
